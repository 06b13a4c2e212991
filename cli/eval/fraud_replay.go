package eval

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/grains/account/fraud"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

const (
	alertStream = "fraud.alerts"
	// maxAsks is the most tested transactions in a batch.
	maxAsks = 128
	// An authorization cannot see the charges of its own batch. At its merchant, those are at most one in
	// unseenRatio of the merchant's charges, and none is older than maxUnseenAge.
	unseenRatio  = 100
	maxUnseenAge = 15 * time.Minute
)

// fraudReplay sends transactions in batches: first the authorizations, then the charges. Labels go out only between
// batches, when every earlier decision is made.
type fraudReplay struct {
	*publisher
	result  *FraudResult
	pending labelQueue
	// obeys leaves out the charge and the label of a declined transaction.
	obeys bool
	// sent counts each merchant's transactions in earlier batches.
	sent map[string]int

	batch     []dataset.Transaction
	asks      []authorization
	accounts  map[string]bool
	merchants map[string]unsent
}

// unsent describes a merchant's transactions in the batch.
type unsent struct {
	count int
	since time.Time
}

type authorization struct {
	*fraudCase
	request *accountv1.Authorize
	// index is that of its transaction in the batch.
	index int
}

func newFraudReplay(p *publisher, result *FraudResult, obeys bool) *fraudReplay {
	return &fraudReplay{publisher: p, result: result, obeys: obeys, sent: map[string]int{}, accounts: map[string]bool{},
		merchants: map[string]unsent{}}
}

// Run replays the transactions through a node that has seen none.
func (p *FraudPlan) Run(ctx context.Context, conn grpc.ClientConnInterface, progress Progress) (*FraudResult, error) {
	var active fraudv1.ActivePolicy
	if _, err := client.Query(ctx, conn, fraud.PolicyGrain, &fraudv1.GetPolicy{}, &active); err != nil {
		return nil, fmt.Errorf("read the policy: %w", err)
	}
	pub, err := newPublisher(ctx, conn, "account", &p.result.Replay)
	if err != nil {
		return nil, err
	}
	defer pub.close()
	if err := p.replay(newFraudReplay(pub, &p.result, p.obeys), progress); err != nil {
		return nil, err
	}
	p.cases = slices.DeleteFunc(p.cases, func(c fraudCase) bool { return !c.decided })
	if err := p.countCases(); err != nil {
		return nil, fmt.Errorf("%w; the node refused the others (%s)", err, p.result.FirstRejection)
	}
	if err := p.readAlerts(ctx, conn); err != nil {
		return nil, err
	}
	p.result.measure(p.cases, active.GetPolicy())
	return &p.result, nil
}

func (p *FraudPlan) replay(r *fraudReplay, progress Progress) error {
	row, cases := 0, p.cases
	for t, err := range p.data.Rows {
		if err != nil {
			return err
		}
		tested := len(cases) > 0 && cases[0].row == row
		if r.full(t, tested) {
			if err := r.flush(); err != nil {
				return err
			}
			if err := r.label(t.Time); err != nil {
				return err
			}
			progress(row, p.result.Replayed)
		}
		r.add(t)
		if tested {
			request := &accountv1.Authorize{
				TransactionId: t.ID, Merchant: t.Merchant, AmountCents: t.Cents, Currency: t.Currency,
			}
			r.asks, cases = append(r.asks, authorization{&cases[0], request, len(r.batch) - 1}), cases[1:]
		}
		if row++; row == p.result.Replayed {
			break
		}
	}
	return r.flush()
}

// full reports whether t needs a new batch. A label may be late by 1% of its delay.
func (r *fraudReplay) full(t dataset.Transaction, tested bool) bool {
	delay := r.result.LabelDelay
	overdue := len(r.pending) > 0 && t.Time.Sub(r.pending[0].Time)-delay > delay/100
	return overdue || tested && r.hides(t) || len(r.asks) == maxAsks || len(r.batch) == client.MaxBatchEvents
}

// hides reports whether the batch has transactions that the authorization of t must see.
func (r *fraudReplay) hides(t dataset.Transaction) bool {
	m, ok := r.merchants[t.Merchant]
	return r.accounts[t.Account] || ok && (m.count*unseenRatio > r.sent[t.Merchant] || t.Time.Sub(m.since) > maxUnseenAge)
}

func (r *fraudReplay) add(t dataset.Transaction) {
	r.batch = append(r.batch, t)
	r.accounts[t.Account] = true
	m := r.merchants[t.Merchant]
	if m.count++; m.count == 1 {
		m.since = t.Time
	}
	r.merchants[t.Merchant] = m
	if t.Labelled && t.Cents >= 0 && (t.Fraud || !r.result.FraudsOnly) {
		r.pending = append(r.pending, t)
	}
}

func (r *fraudReplay) flush() error {
	var asks sync.WaitGroup
	for _, a := range r.asks {
		asks.Go(func() { r.authorize(a) })
	}
	asks.Wait()
	for _, a := range slices.Backward(r.asks) {
		if r.obeys && a.outcome == decline {
			r.stop(a.index)
		}
	}
	events := column(r.batch, dataset.Transaction.Event)
	r.batch, r.asks = nil, nil
	for merchant, m := range r.merchants {
		r.sent[merchant] += m.count
	}
	clear(r.accounts)
	clear(r.merchants)
	return r.publish(events)
}

// stop takes a transaction out of the batch, and its label out of the queue.
func (r *fraudReplay) stop(index int) {
	stopped := r.batch[index]
	r.batch = slices.Delete(r.batch, index, index+1)
	for i, t := range slices.Backward(r.pending) {
		if t == stopped {
			r.pending = slices.Delete(r.pending, i, i+1)
			return
		}
	}
}

func (r *fraudReplay) label(now time.Time) error {
	var labels []*granaryv1.Event
	for _, t := range r.pending.until(now.Add(-r.result.LabelDelay)) {
		labels = append(labels, t.LabelEvent(t.Time.Add(r.result.LabelDelay)))
	}
	r.result.Labels += len(labels)
	return r.publish(labels)
}

func (r *fraudReplay) authorize(a authorization) {
	var d accountv1.Decision
	if a.decided = r.ask(a.grain(), a.time, a.request, &d); a.decided {
		a.probability, a.outcome = d.GetProbability(), outcome(cli.EnumName(d.GetOutcome().String(), "OUTCOME_"))
		a.rule, a.model, a.degraded = d.GetRule(), d.GetModelVersion(), d.GetDegraded()
	}
}

func (p *FraudPlan) readAlerts(ctx context.Context, conn grpc.ClientConnInterface) error {
	type charge struct {
		grain, id string
		at        int64
	}
	alerted := map[charge]bool{}
	sub := subscribe(ctx, conn,
		&granaryv1.SubscribeRequest{Source: &granaryv1.SubscribeRequest_Stream{Stream: alertStream}, UntilLive: true})
	defer sub.Close()
	for item, err := range sub.Items() {
		var alert accountv1.Alert
		if err == nil {
			err = alert.UnmarshalVT(item.GetMessage().GetPayloadProtobuf())
		}
		if err != nil {
			return fmt.Errorf("read %s: %w", alertStream, err)
		}
		alerted[charge{item.GetGrain(), alert.GetTransactionId(), alert.GetChargedAtMicros()}] = true
	}
	for i, c := range p.cases {
		p.cases[i].alerted = alerted[charge{c.grain(), c.id, c.time.UnixMicro()}]
	}
	return nil
}
