//go:build linux || darwin

package chaos

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/entitykind"
	"github.com/granary-dev/granary/internal/retry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	entityv1 "github.com/granary-dev/granary/proto/granary/entity/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
)

const paymentsApp = `
app: pay
events:
  payment: {id: id, time: at, fields: {id: int, at: time, card: int, shop: int, cents: int}}
entities:
  card: {key: card, features: {tries: {count: payment, over: 1d}}}
  shop:
    key: shop
    features:
      risk: {rate: fraud, over: 30d}
      payments: {count: payment}
      frauds: {count: fraud}
      latest: {last: payment.id, n: 8}
labels:
  fraud: {of: payment, otherwise: false, after: 2h}
models:
  own: {learn: fraud}
decide:
  payment:
    allowed: skip
    stops: [skip, decline]
    rules:
      # Neither the trainer nor a review needs these, so even a short run has indexed cases.
      - {name: indexed, when: id % 5 == 0, then: skip}
      - {name: burst, when: card.tries >= 10, then: review}
      - {name: model, when: own > 0.5, then: decline}
`

const batchSize, shops = 10, 17

func applyApp(t *testing.T, f *fleet, source string) {
	testkit.SucceedsSoon(t, func() error {
		_, err := appv1.NewAppServiceClient(f.nodes[0].conn).ApplyApp(t.Context(), &appv1.ApplyAppRequest{Source: source})
		return err
	})
}

// payer sends payments and their late labels through all nodes, and keeps the decisions.
type payer struct {
	fleet          *fleet
	batches, calls atomic.Int64
	// acknowledged counts the batches, and scored is the newest version that has decided with all its models trained.
	acknowledged, scored atomic.Int64
	decisions, labelled  sync.Map // by id
	sent                 sync.Map // the time of the first attempt, by number

	clients *errgroup.Group
	done    atomic.Bool
}

// start runs three clients. The context that it returns ends when one fails.
func (p *payer) start(ctx context.Context, pause time.Duration) context.Context {
	p.clients, ctx = errgroup.WithContext(ctx)
	for range 3 {
		p.clients.Go(func() (err error) {
			for err == nil && !p.done.Load() && retry.Sleep(ctx, pause) {
				err = p.pay(ctx)
			}
			return err
		})
	}
	return ctx
}

func (p *payer) nextNode() appv1.AppServiceClient {
	return appv1.NewAppServiceClient(p.fleet.nodes[int(p.calls.Add(1))%len(p.fleet.nodes)].conn)
}

// send retries until a node answers.
func (p *payer) send(ctx context.Context, event string, events []string) ([]*appv1.Decision, error) {
	for {
		call, cancel := context.WithTimeout(ctx, 10*time.Second)
		res, err := p.nextNode().SendEvents(call, &appv1.SendEventsRequest{App: "pay", Event: event, Events: events})
		if cancel(); err == nil || !retry.Sleep(ctx, 20*time.Millisecond) {
			return res.GetDecisions(), err
		}
	}
}

// pay sends a batch twice. There is one payment per minute, and the large ones are labelled about an hour later.
func (p *payer) pay(ctx context.Context) error {
	const start, delay = 1_700_000_000, 60
	var payments, labels []string
	cents := func(n int64) int64 { return n * 7919 % 1000 }
	for first, i := p.batches.Add(1)*batchSize, int64(0); i < batchSize; i++ {
		n := first + i
		p.sent.Store(n, time.Now())
		card := n % 101
		if n%3 == 0 { // these pay twice, so they never stay in memory
			card = 1000 + n/60*10 + n%10
		}
		payments = append(payments, fmt.Sprintf(`{"id":%d,"at":%d,"card":%d,"shop":%d,"cents":%d}`, n, start+60*n,
			card, n%shops, cents(n)))
		if n >= delay && cents(n-delay) > 800 {
			labels = append(labels, fmt.Sprintf(`{"id":%d,"at":%d}`, n-delay, start+60*n))
			p.labelled.Store(fmt.Sprint(n-delay), true)
		}
	}
	for range 2 {
		decisions, err := p.send(ctx, "payment", payments)
		if err != nil || len(decisions) != batchSize {
			return errors.Join(err, fmt.Errorf("got %d decisions", len(decisions)))
		}
		for _, d := range decisions {
			first, _ := p.decisions.LoadOrStore(d.Id, d)
			if d.Outcome == "" || !proto.Equal(first.(*appv1.Decision), d) {
				return fmt.Errorf("got the decision %v, and on a retry %v", first, d)
			} else if p.countsTwice(d) {
				return fmt.Errorf("a decision counts a payment twice: %v", d)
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

// countsTwice considers only payments whose arrival their shop still remembers. A deposed leader can have an older one
// held again, if the shop's node has missed the election too.
func (p *payer) countsTwice(d *appv1.Decision) bool {
	seen := map[int64]bool{}
	for _, v := range d.Row.Values[slices.Index(d.Features, "shop.latest")].GetListValue().GetValues() {
		n := v.GetIntValue()
		sent, _ := p.sent.Load(n)
		if seen[n] && time.Since(sent.(time.Time)) < entitykind.HoldFor {
			return true
		}
		seen[n] = true
	}
	return false
}

// finish stops the clients, and waits until the shops, the stream and the journal agree with their responses.
func (p *payer) finish(ctx context.Context, t *testing.T) error {
	p.done.Store(true)
	err := p.clients.Wait()
	if err != nil {
		return err
	}
	fetched := map[string]bool{}
	stream := &granaryv1.SubscribeRequest{Source: &granaryv1.SubscribeRequest_Stream{Stream: app.DecisionStream}}
	published := func(item *granaryv1.SubscribeItem) (*appv1.Decision, error) {
		decided := &appv1.Decided{}
		err := decided.UnmarshalVT(item.GetMessage().PayloadProtobuf)
		if decided.App != "pay" {
			return nil, err
		}
		return decided.Decision, err
	}
	journal := &granaryv1.SubscribeRequest{Source: &granaryv1.SubscribeRequest_Kind{Kind: app.EntityKind},
		Types: []string{app.EventType, app.RecheckType}}
	journaled := func(item *granaryv1.SubscribeItem) (*appv1.Decision, error) {
		if !strings.HasPrefix(item.GetGrain(), app.EntityGrain("pay/")) {
			return nil, nil
		}
		routing := &entityv1.Routing{}
		err := routing.UnmarshalVT(item.GetRecord().GetValue().GetPayloadProtobuf())
		if _, labelled := p.labelled.Load(routing.Id); labelled && routing.Indexed {
			fetched[routing.Id] = true
		}
		return routing.Judgment.GetDecision(), err
	}
	// After an outage, a case waits for up to a minute before it fetches its event again.
	for backoff := (retry.Backoff{Within: time.Minute + testkit.Timeout}); ; {
		err = errors.Join(p.checkShops(ctx), p.checkSource(ctx, stream, published), p.checkSource(ctx, journal, journaled))
		if err == nil || !backoff.Wait(ctx, time.Second) {
			t.Logf("%d decisions, %d labels of indexed cases", p.acknowledged.Load()*batchSize, len(fetched))
			return err
		}
	}
}

// checkShops checks that each payment and each label counts once.
func (p *payer) checkShops(ctx context.Context) error {
	var got, want [shops]struct{ payments, frauds int64 }
	for i := range p.batches.Load() * batchSize {
		n := batchSize + i
		want[n%shops].payments++
		if _, labelled := p.labelled.Load(fmt.Sprint(n)); labelled {
			want[n%shops].frauds++
		}
	}
	req := &appv1.GetFeaturesRequest{App: "pay", Entity: "shop", Features: []string{"payments", "frauds"}}
	for shop := range shops {
		req.Keys = append(req.Keys, fmt.Sprint(shop))
	}
	res, err := p.nextNode().GetFeatures(ctx, req)
	if err != nil {
		return err
	}
	for shop, row := range res.Rows {
		got[shop].payments, got[shop].frauds = row.Values[0].GetIntValue(), row.Values[1].GetIntValue()
	}
	if got != want {
		return fmt.Errorf("the shops have the payments and frauds %v, want %v", got, want)
	}
	return nil
}

// checkSource reads a source to its end. It must have each acknowledged decision once, and no other.
func (p *payer) checkSource(ctx context.Context, req *granaryv1.SubscribeRequest,
	decode func(*granaryv1.SubscribeItem) (*appv1.Decision, error),
) error {
	req.From = &granaryv1.SubscribeRequest_Start{Start: granaryv1.SubscribeStart_SUBSCRIBE_START_BEGINNING}
	req.Format, req.UntilLive = granaryv1.StateFormat_STATE_FORMAT_PROTOBUF, true
	found := map[string][]*appv1.Decision{}
	stream, err := granaryv1.NewStreamServiceClient(p.fleet.nodes[0].conn).Subscribe(ctx, req)
	for err == nil {
		var res *granaryv1.SubscribeResponse
		res, err = stream.Recv()
		for _, item := range res.GetItems() {
			d, err := decode(item)
			if err != nil {
				return err
			} else if d != nil {
				found[d.Id] = append(found[d.Id], d)
			}
		}
	}
	if !errors.Is(err, io.EOF) {
		return err
	}
	for id, d := range p.decisions.Range {
		want := proto.CloneOf(d.(*appv1.Decision))
		want.Features, want.Row = nil, nil
		if got := found[id.(string)]; len(got) != 1 || !proto.Equal(got[0], want) {
			return fmt.Errorf("%v has %v, but the response was %v", req.Source, got, want)
		}
		delete(found, id.(string))
	}
	if len(found) > 0 {
		return fmt.Errorf("%v has further decisions: %v", req.Source, found)
	}
	return nil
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
		applyApp(t, f, source)
	}
	start(f.nodes...)
	apply()

	p := &payer{fleet: f}
	paying := p.start(ctx, 100*time.Millisecond)
	await := func(what string, reached func() bool) {
		testkit.Eventually(t, what, func() bool { return paying.Err() != nil || reached() })
		if paying.Err() != nil {
			must(errors.Join(p.clients.Wait(), ctx.Err()))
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
	must(p.finish(ctx, t))
	for _, m := range f.nodes {
		must(m.kill()) // a node that stops cleanly first waits to transfer its leaderships
	}
	for _, m := range f.nodes {
		must(f.verify(ctx, m.process))
	}
}
