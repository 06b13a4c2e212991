package eval

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/internal/dataset"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

const (
	alertStream = "fraud.alerts"
	// maxAsks is the most tested transactions in a batch.
	maxAsks = 128
)

// fraudReplay sends transactions in batches. Labels go out only between batches, when every earlier decision is made.
type fraudReplay struct {
	*publisher
	result  *FraudResult
	pending labelQueue

	events   []*granaryv1.Event
	asks     []*fraudCase
	accounts map[string]bool
}

// Run replays the transactions through a node that has seen none.
func (p *FraudPlan) Run(ctx context.Context, conn grpc.ClientConnInterface, progress Progress) (*FraudResult, error) {
	pub, err := newPublisher(ctx, conn, "account", &p.result.Replay)
	if err != nil {
		return nil, err
	}
	defer pub.close()
	r := &fraudReplay{publisher: pub, result: &p.result, accounts: map[string]bool{}}
	if err := p.replay(r, progress); err != nil {
		return nil, err
	}
	p.cases = slices.DeleteFunc(p.cases, func(c fraudCase) bool { return !c.decided })
	if err := p.countCases(); err != nil {
		return nil, fmt.Errorf("%w; the node refused the others (%s)", err, p.result.FirstRejection)
	}
	if err := p.readAlerts(ctx, conn); err != nil {
		return nil, err
	}
	p.result.measure(p.cases)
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
			r.asks, cases = append(r.asks, &cases[0]), cases[1:]
		}
		if row++; row == p.result.Replayed {
			break
		}
	}
	return r.flush()
}

// full reports whether t needs a new batch: a label may be late by 1% of its delay, and an authorization must see the
// account's earlier charges.
func (r *fraudReplay) full(t dataset.Transaction, tested bool) bool {
	delay := r.result.LabelDelay
	overdue := len(r.pending) > 0 && t.Time.Sub(r.pending[0].Time)-delay > delay/100
	return overdue || tested && r.accounts[t.Account] || len(r.asks) == maxAsks || len(r.events) == client.MaxBatchEvents
}

func (r *fraudReplay) add(t dataset.Transaction) {
	r.events = append(r.events, t.Event())
	r.accounts[t.Account] = true
	if t.Labelled && t.Cents >= 0 && (t.Fraud || !r.result.FraudsOnly) {
		r.pending = append(r.pending, t)
	}
}

func (r *fraudReplay) flush() error {
	var asks sync.WaitGroup
	for _, c := range r.asks {
		asks.Go(func() { r.authorize(c) })
	}
	asks.Wait()
	events := r.events
	r.events, r.asks = nil, nil
	clear(r.accounts)
	return r.publish(events)
}

func (r *fraudReplay) label(now time.Time) error {
	var labels []*granaryv1.Event
	for _, t := range r.pending.until(now.Add(-r.result.LabelDelay)) {
		labels = append(labels, t.LabelEvent(t.Time.Add(r.result.LabelDelay)))
	}
	r.result.Labels += len(labels)
	return r.publish(labels)
}

func (r *fraudReplay) authorize(c *fraudCase) {
	var d accountv1.Decision
	grain := "account/" + c.Account
	request := &accountv1.Authorize{TransactionId: c.ID, Merchant: c.Merchant, AmountCents: c.Cents, Currency: c.Currency}
	_, err := client.Ask(r.ctx, r.conn, grain, request, &d, func(ask *granaryv1.AskRequest) {
		ask.Event.Time = timestamppb.New(c.Time)
	})
	if err != nil {
		r.refused(grain, err)
		return
	}
	c.decided, c.declined = true, d.GetOutcome() == accountv1.Outcome_OUTCOME_DECLINE
	c.probability, c.model = d.GetProbability(), d.GetModelVersion()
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
		p.cases[i].alerted = alerted[charge{"account/" + c.Account, c.ID, c.Time.UnixMicro()}]
	}
	return nil
}
