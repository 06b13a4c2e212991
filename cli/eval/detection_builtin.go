package eval

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/datafile"
	"github.com/granary-dev/granary/cli/fraudclient"
	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/grains/account/fraud"
	"github.com/granary-dev/granary/loadtest/transactions"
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

// builtInDetector decides with the kinds account and merchant, on a node of its own for each loop.
type builtInDetector struct {
	policyFile string
	days       int
	closedLoop bool
	// policy is nil for the default one.
	policy *fraudv1.Policy
}

// run evaluates on the file in args, or else on simulated transactions.
func (b *builtInDetector) run(ctx context.Context, d *detection, args []string) (err error) {
	r := d.runner
	if b.policyFile != "" {
		b.policy, err = fraudclient.LoadPolicy(r.app, b.policyFile)
	}
	if err != nil {
		return err
	}
	if len(args) == 0 {
		d.data = simulatedTransactions(transactions.Parameters{Seed: r.seed, Days: b.days})
		return d.run(ctx, b)
	}
	set, err := datafile.ReadTransactions(ctx, r.app, args[0], &r.input)
	if err != nil {
		return err
	}
	defer set.Close()
	if !set.Has("fraud") {
		return cli.Fail("name their column with --map fraud=COLUMN", "%s has no fraud labels to measure against", args[0])
	}
	d.data = source[dataset.Transaction]{filepath.Base(args[0]), set.All()}
	return d.run(ctx, b)
}

func simulatedTransactions(p transactions.Parameters) source[dataset.Transaction] {
	rows := func(yield func(dataset.Transaction, error) bool) {
		for g := transactions.Generate(p); ; {
			t, end := g.Next()
			row := dataset.Transaction{ID: strconv.FormatUint(t.ID, 10), Time: t.Time, Account: fmt.Sprint(t.Customer),
				Merchant: fmt.Sprint(t.Terminal), Cents: t.Cents, Labelled: true, Fraud: t.Fraud}
			if end != nil || !yield(row, nil) {
				return
			}
		}
	}
	return source[dataset.Transaction]{fmt.Sprintf("simulated transactions, seed %d", p.Seed), rows}
}

func (*builtInDetector) describe() subject {
	return subject{title: "Fraud evaluation", actor: "The policy", noun: "charges", account: "account",
		merchant: "merchant", priced: true, scored: true, strictest: "decline",
		notes: []string{"The positives are the frauds. Until there is a trained model, the starter rules decide."}}
}

func (b *builtInDetector) decide(ctx context.Context, d *detection) (open, closed *loop, err error) {
	open, err = b.replay(ctx, d, false)
	if err == nil && b.closedLoop {
		closed, err = b.replay(ctx, d, true)
	}
	return open, closed, err
}

func (b *builtInDetector) replay(ctx context.Context, d *detection, obeys bool) (*loop, error) {
	node, err := d.runner.startNode(ctx)
	if err != nil {
		return nil, err
	}
	defer node.close()
	var active fraudv1.ActivePolicy
	if b.policy != nil {
		_, err = client.Ask(ctx, node.conn, fraud.PolicyGrain, b.policy, &active)
	} else {
		_, err = client.Query(ctx, node.conn, fraud.PolicyGrain, &fraudv1.GetPolicy{}, &active)
	}
	if err != nil {
		return nil, fmt.Errorf("set up the policy: %w", err)
	}
	r, cases := newChargeReplay(d, node, obeys), slices.Clone(d.cases)
	if err := r.run(ctx, cases); err != nil {
		return nil, err
	}
	if !obeys {
		d.Labels, d.rejections = r.labels, node.rejections
	}
	cases = slices.DeleteFunc(cases, func(c testCase) bool { return c.outcome == "" })
	if err := d.checkClasses(cases); err != nil {
		return nil, cli.Fail("", "%w; the node refused the others (%s)", err, node.FirstRejection)
	}
	alerted, err := readAlerts(ctx, node)
	l := &loop{cases: cases, stopped: r.stopped,
		marks:  map[float64][]string{active.Policy.GetReviewThreshold(): {"review"}},
		models: []ranker{{"granary", func(i int) float64 { return cases[i].probability }}},
		flaggers: []flagger{
			{"granary alerts", func(i int) bool { return alerted[chargeOf(cases[i])] }},
			{"granary declines", func(i int) bool { return cases[i].outcome == "decline" }},
		}}
	decline := active.Policy.GetDeclineThreshold()
	l.marks[decline] = append(l.marks[decline], "decline")
	return l, cmp.Or(err, node.checkDeadLetters(ctx))
}

// charge identifies the charge of an alert.
type charge struct {
	grain, id string
	at        int64
}

func chargeOf(c testCase) charge { return charge{"account/" + c.Account, c.ID, c.Time.UnixMicro()} }

func readAlerts(ctx context.Context, node *localNode) (map[charge]bool, error) {
	sub := client.Subscribe(ctx, node.conn, &granaryv1.SubscribeRequest{
		Source: &granaryv1.SubscribeRequest_Stream{Stream: alertStream}, UntilLive: true,
		From:   &granaryv1.SubscribeRequest_Start{Start: granaryv1.SubscribeStart_SUBSCRIBE_START_BEGINNING},
		Format: granaryv1.StateFormat_STATE_FORMAT_PROTOBUF})
	defer sub.Close()
	alerted := map[charge]bool{}
	for item, err := range sub.Items() {
		var alert accountv1.Alert
		if err == nil {
			err = alert.UnmarshalVT(item.GetMessage().GetPayloadProtobuf())
		}
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", alertStream, err)
		}
		alerted[charge{item.GetGrain(), alert.GetTransactionId(), alert.GetChargedAtMicros()}] = true
	}
	return alerted, nil
}

// chargeReplay sends transactions in batches: first the authorizations, then the charges. Labels go out only between
// batches, when every earlier decision is made.
type chargeReplay struct {
	detection *detection
	node      *localNode
	// obeys leaves out the charge and the label of a declined transaction.
	obeys           bool
	pending         labelQueue
	labels, stopped int
	// sent counts each merchant's transactions in earlier batches.
	sent map[string]int

	batch     []dataset.Transaction
	asks      []*testCase
	accounts  map[string]bool
	merchants map[string]unsent
}

// unsent describes a merchant's transactions in the batch.
type unsent struct {
	count int
	since time.Time
}

func newChargeReplay(d *detection, node *localNode, obeys bool) *chargeReplay {
	return &chargeReplay{detection: d, node: node, obeys: obeys, sent: map[string]int{}, accounts: map[string]bool{},
		merchants: map[string]unsent{}}
}

// run sets the decisions of the cases. One that the node refuses gets no outcome.
func (r *chargeReplay) run(ctx context.Context, cases []testCase) error {
	d := r.detection
	err := d.each(ctx, func(row int, t dataset.Transaction) error {
		tested := len(cases) > 0 && cases[0].row == row
		if r.full(t, tested) {
			d.runner.progress.set("replayed", row, d.Replayed)
			if err := r.flush(ctx); err != nil {
				return err
			}
			if err := r.label(ctx, t.Time); err != nil {
				return err
			}
		}
		r.add(t)
		if tested {
			r.asks, cases = append(r.asks, &cases[0]), cases[1:]
		}
		return nil
	})
	if err != nil {
		return err
	}
	return r.flush(ctx)
}

// full reports whether t needs a new batch. A label may be late by 1% of its delay.
func (r *chargeReplay) full(t dataset.Transaction, tested bool) bool {
	delay := r.detection.delay
	overdue := len(r.pending) > 0 && t.Time.Sub(r.pending[0].Time)-delay > delay/100
	return overdue || tested && r.hides(t) || len(r.asks) == maxAsks || len(r.batch) == client.MaxBatchEvents
}

// hides reports whether the batch has transactions that the authorization of t must see.
func (r *chargeReplay) hides(t dataset.Transaction) bool {
	m, ok := r.merchants[t.Merchant]
	return r.accounts[t.Account] || ok && (m.count*unseenRatio > r.sent[t.Merchant] || t.Time.Sub(m.since) > maxUnseenAge)
}

func (r *chargeReplay) add(t dataset.Transaction) {
	r.batch = append(r.batch, t)
	r.accounts[t.Account] = true
	m := r.merchants[t.Merchant]
	r.merchants[t.Merchant] = unsent{m.count + 1, cmp.Or(m.since, t.Time)}
	if t.Labelled && t.Cents >= 0 && (t.Fraud || !r.detection.FraudsOnly) {
		r.pending = append(r.pending, t)
	}
}

func (r *chargeReplay) flush(ctx context.Context) error {
	var asks sync.WaitGroup
	errs := make([]error, len(r.asks))
	for i, c := range r.asks {
		asks.Go(func() { errs[i] = r.authorize(ctx, c) })
	}
	asks.Wait()
	for i, c := range r.asks {
		if errs[i] != nil {
			if err := r.node.reject("account/"+c.Account, errs[i]); err != nil {
				return err
			}
		} else if r.obeys && c.outcome == "decline" {
			r.batch, r.pending = withoutLast(r.batch, c.Transaction), withoutLast(r.pending, c.Transaction)
			r.stopped++
		}
	}
	events := column(r.batch, dataset.Transaction.Event)
	r.batch, r.asks = nil, nil
	for merchant, m := range r.merchants {
		r.sent[merchant] += m.count
	}
	clear(r.accounts)
	clear(r.merchants)
	return r.node.publish(ctx, events)
}

// withoutLast searches from the end, because the rows of the batch are the newest in the long queue of labels.
func withoutLast(rows []dataset.Transaction, unwanted dataset.Transaction) []dataset.Transaction {
	for i, t := range slices.Backward(rows) {
		if t == unwanted {
			return slices.Delete(rows, i, i+1)
		}
	}
	return rows
}

func (r *chargeReplay) label(ctx context.Context, now time.Time) error {
	delay := r.detection.delay
	due := r.pending.until(now.Add(-delay))
	r.labels += len(due)
	return r.node.publish(ctx,
		column(due, func(t dataset.Transaction) *granaryv1.Event { return t.LabelEvent(t.Time.Add(delay)) }))
}

func (r *chargeReplay) authorize(ctx context.Context, c *testCase) error {
	var d accountv1.Decision
	request := &accountv1.Authorize{TransactionId: c.ID, Merchant: c.Merchant, AmountCents: c.Cents, Currency: c.Currency}
	_, err := client.Ask(ctx, r.node.conn, "account/"+c.Account, request, &d,
		func(r *granaryv1.AskRequest) { r.Event.Time = timestamppb.New(c.Time) })
	if err != nil {
		return err
	}
	c.probability, c.outcome = d.GetProbability(), cli.EnumName(d.GetOutcome().String(), "OUTCOME_")
	c.rule, c.model, c.degraded = d.GetRule(), d.GetModelVersion(), d.GetDegraded()
	return nil
}
