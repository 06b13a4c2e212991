//go:build linux || darwin

package chaos

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/internal/base/retry"
	"github.com/granary-dev/granary/internal/kinds/app"
	"github.com/granary-dev/granary/internal/testkit"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	entityv1 "github.com/granary-dev/granary/proto/granary/entity/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

const paymentsApp = `
app: pay
events:
  payment: {id: id, time: at, fields: {id: int, at: time, card: int, shop: int, cents: int}}
entities:
  card: {key: card, features: {tries: {count: payment, over: 1d}}}
  shop: {key: shop, features: {risk: {rate: fraud, over: 30d}}}
labels:
  fraud: {of: payment, otherwise: false, after: 2h}
models:
  own: {learn: fraud}
decide:
  payment:
    rules:
      - {name: burst, when: card.tries >= 10, then: review}
      - {name: model, when: own > 0.5, then: decline}
`

// payer sends payments and their late labels through all nodes, and keeps the decisions.
type payer struct {
	fleet          *fleet
	batches, calls atomic.Int64
	// acknowledged counts the batches, and scored is the newest version that has decided with all its models trained.
	acknowledged, scored atomic.Int64
	decisions            sync.Map // by id
}

// send retries until a node answers.
func (p *payer) send(ctx context.Context, event string, events []string) ([]*appv1.Decision, error) {
	for {
		call, cancel := context.WithTimeout(ctx, 10*time.Second)
		res, err := appv1.NewAppServiceClient(p.fleet.nodes[p.calls.Add(1)%3].conn).SendEvents(call,
			&appv1.SendEventsRequest{App: "pay", Event: event, Events: events})
		if cancel(); err == nil || !retry.Sleep(ctx, 20*time.Millisecond) {
			return res.GetDecisions(), err
		}
	}
}

// pay sends a batch twice. There is one payment per minute, and the large ones are labelled about an hour later.
func (p *payer) pay(ctx context.Context) error {
	const size, start, delay = 10, 1_700_000_000, 60
	var payments, labels []string
	cents := func(n int64) int64 { return n * 7919 % 1000 }
	for first, i := p.batches.Add(1)*size, int64(0); i < size; i++ {
		n := first + i
		payments = append(payments, fmt.Sprintf(`{"id":%d,"at":%d,"card":%d,"shop":%d,"cents":%d}`, n, start+60*n,
			n%101, n%17, cents(n)))
		if n >= delay && cents(n-delay) > 800 {
			labels = append(labels, fmt.Sprintf(`{"id":%d,"at":%d}`, n-delay, start+60*n))
		}
	}
	for range 2 {
		decisions, err := p.send(ctx, "payment", payments)
		if err != nil || len(decisions) != size {
			return errors.Join(err, fmt.Errorf("got %d decisions", len(decisions)))
		}
		for _, d := range decisions {
			if first, _ := p.decisions.LoadOrStore(d.Id, d); d.Outcome == "" || !proto.Equal(first.(*appv1.Decision), d) {
				return fmt.Errorf("got the decision %v, and on a retry %v", first, d)
			} else if d.Scores[0].Value != nil && d.Scores[len(d.Scores)-1].Value != nil {
				p.scored.Store(max(p.scored.Load(), int64(d.Version)))
			}
		}
	}
	if p.acknowledged.Add(1); len(labels) == 0 {
		return nil
	}
	_, err := p.send(ctx, "fraud_label", labels)
	return err
}

// check reads a source to its end. It must have each acknowledged decision once, and no other.
func (p *payer) check(t *testing.T, req *granaryv1.SubscribeRequest,
	decode func(*granaryv1.SubscribeItem) *appv1.Decision,
) {
	req.From = &granaryv1.SubscribeRequest_Start{Start: granaryv1.SubscribeStart_SUBSCRIBE_START_BEGINNING}
	req.Format, req.UntilLive = granaryv1.StateFormat_STATE_FORMAT_PROTOBUF, true
	var found map[string][]*appv1.Decision
	testkit.SucceedsSoon(t, func() error {
		found = map[string][]*appv1.Decision{}
		stream, err := granaryv1.NewStreamServiceClient(p.fleet.nodes[0].conn).Subscribe(t.Context(), req)
		for err == nil {
			var res *granaryv1.SubscribeResponse
			res, err = stream.Recv()
			for _, item := range res.GetItems() {
				if d := decode(item); d != nil {
					found[d.Id] = append(found[d.Id], d)
				}
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		return err
	})
	for id, d := range p.decisions.Range {
		want := proto.CloneOf(d.(*appv1.Decision))
		want.Features, want.Row = nil, nil
		if got := found[id.(string)]; len(got) != 1 || !proto.Equal(got[0], want) {
			t.Fatalf("%v has %v, but the response was %v", req.Source, got, want)
		}
		delete(found, id.(string))
	}
	if len(found) > 0 {
		t.Errorf("%v has further decisions: %v", req.Source, found)
	}
}

// TestDecisionsThroughFailover kills leaders, splits a shard and changes the app while payments are decided.
func TestDecisionsThroughFailover(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	f, err := newFleet(t.Context(), fleetOptions{binary: build(t), dir: t.TempDir(), nodes: 3, shards: 4})
	t.Cleanup(func() { must(f.close()) })
	must(err)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	start := func(nodes ...*member) {
		must(f.start(ctx, nodes...))
		_, err := f.healthy(ctx, testkit.Timeout)
		must(err)
	}
	source := paymentsApp
	apply := func(replacements ...string) {
		source = strings.NewReplacer(replacements...).Replace(source)
		testkit.SucceedsSoon(t, func() error {
			_, err := appv1.NewAppServiceClient(f.nodes[0].conn).ApplyApp(ctx, &appv1.ApplyAppRequest{Source: source})
			return err
		})
	}
	start(f.nodes...)
	apply()

	p := &payer{fleet: f}
	payers, paying := errgroup.WithContext(ctx)
	var done atomic.Bool
	for range 3 {
		payers.Go(func() (err error) {
			for err == nil && !done.Load() && retry.Sleep(paying, 100*time.Millisecond) {
				err = p.pay(paying)
			}
			return err
		})
	}
	await := func(what string, reached func() bool) {
		testkit.Eventually(t, what, func() bool { return paying.Err() != nil || reached() })
		if paying.Err() != nil {
			must(errors.Join(payers.Wait(), ctx.Err()))
		}
	}
	killLeader := func(shard int) {
		var leader *member
		await("a leader", func() bool {
			shards, _ := f.nodes[0].shards(ctx)
			for _, m := range f.nodes {
				if id, err := m.id(ctx); err == nil && shard < len(shards) && id == shards[shard].Leader {
					leader = m
				}
			}
			return leader != nil
		})
		must(leader.kill())
		goal := p.acknowledged.Load() + 20
		await("decisions without the killed node", func() bool { return p.acknowledged.Load() >= goal })
		start(leader)
	}
	await("a trained model", func() bool { return p.scored.Load() == 1 })
	apply("over: 1d", "over: 2d", ">= 10", ">= 20")
	killLeader(0) // during the backfill
	testkit.SucceedsSoon(t, func() error {
		_, err := granaryv1.NewClusterServiceClient(f.nodes[0].conn).SplitShard(ctx, &granaryv1.SplitShardRequest{Shard: 1})
		return err
	})
	apply("{learn: fraud}", "{learn: fraud, inputs: [cents, shop.risk]}\n  next: {learn: fraud, shadow: true}")
	killLeader(4)
	await("the models of the last version", func() bool { return p.scored.Load() == 3 })
	done.Store(true)
	must(payers.Wait())

	p.check(t, &granaryv1.SubscribeRequest{Source: &granaryv1.SubscribeRequest_Stream{Stream: app.DecisionStream}},
		func(item *granaryv1.SubscribeItem) *appv1.Decision {
			decided := &appv1.Decided{}
			must(decided.UnmarshalVT(item.GetMessage().PayloadProtobuf))
			return decided.Decision
		})
	p.check(t, &granaryv1.SubscribeRequest{Source: &granaryv1.SubscribeRequest_Kind{Kind: app.EntityKind},
		Types: []string{app.EventType, app.RecheckType}}, func(item *granaryv1.SubscribeItem) *appv1.Decision {
		routing := &entityv1.Routing{}
		must(routing.UnmarshalVT(item.GetRecord().GetValue().GetPayloadProtobuf()))
		return routing.Judgment.GetDecision()
	})
	for _, m := range f.nodes {
		must(m.kill()) // a node that stops cleanly first waits to transfer its leaderships
	}
	for _, m := range f.nodes {
		must(f.verify(ctx, m.process))
	}
	t.Logf("%d batches were decided", p.acknowledged.Load())
}
