package kinds

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/kinds/entitykind"
	"github.com/granary-dev/granary/grains/app/kinds/registrykind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/grainstest"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const shop = `
app: shop
events:
  sale: {fields: {card: string, till: string, cents: int}}
entities:
  card: {key: card, features: {n: {count: sale}}}
  till: {key: till, features: {n: {count: sale}}}
`

var withSums = strings.ReplaceAll(shop, "{n:", "{sum: {sum: sale.cents}, n:")

// These equal the unexported constants of the kinds.
const (
	becomesHot, flushAfter, flushBytes = 5000, 100 * time.Millisecond, 256 << 10 // entitykind
	lastFetch                          = time.Minute                             // casekind
	replacedPartAge, unusedPartAge     = time.Minute, time.Hour                  // listkind
)

type memoryCluster struct {
	*grainstest.Cluster
	t *testing.T
}

func newMemoryCluster(t *testing.T) memoryCluster {
	return memoryCluster{grainstest.NewCluster(t, All()...), t}
}

func (c memoryCluster) publish(grain string, e grainstest.Event) {
	c.t.Helper()
	if _, err := c.Publish(grain, e); err != nil {
		c.t.Fatal(err)
	}
}

func (c memoryCluster) app() *pb.App { return c.State(app.RegistryGrain("shop")).(*pb.App) }

func (c memoryCluster) entity(key string) *pb.Entity {
	e := c.State(app.EntityGrain(key)).(*pb.Entity)
	if err := aggregate.Unpack(e); err != nil {
		c.t.Fatal(err)
	}
	return e
}

func (c memoryCluster) apply(source string) *pb.App {
	c.t.Helper()
	s, err := spec.Parse(source)
	if err != nil {
		c.t.Fatal(err)
	}
	c.publish(app.RegistryGrain("shop"),
		grainstest.Event{Message: &pb.Apply{Source: source, Spec: s, Bounds: []uint64{0, 9}}})
	return c.app()
}

func (c memoryCluster) sell(card string) {
	json := fmt.Sprintf(`{"card":%q,"till":"t","cents":10}`, card)
	c.publish(app.EntityGrain("shop/card/"+card), grainstest.Event{Message: &pb.Event{Type: "sale", Json: json}})
}

// expect checks the features of the newest version.
func (c memoryCluster) expect(entity, key, want string) {
	c.t.Helper()
	p, _ := plan.Of(c.app())
	e := p.Newest().Entity(entity)
	var values []any
	for _, q := range e.Queries {
		now := c.Now().UnixMicro()
		value, _ := plan.EvaluateFor(c.entity(e.Prefix+key), q, now, now)
		values = append(values, value)
	}
	if got := fmt.Sprint(values); got != want {
		c.t.Errorf("%s %s: got %s, want %s", entity, key, got, want)
	}
}

func TestEventCountsOnceItsAppCanBeRead(t *testing.T) {
	c := newMemoryCluster(t)
	c.apply(shop)
	c.SetUnavailable(app.RegistryGrain("shop"))
	c.sell("a")
	c.Advance(time.Hour)
	c.expect("till", "t", "[0]")
	c.SetUnavailable()
	c.Advance(time.Hour)
	c.expect("till", "t", "[1]")
	c.expect("card", "a", "[1]")
	if n := c.State(app.EntityGrain("shop/card/a")).(*pb.Entity).Rechecks; n != 0 {
		t.Errorf("%d rechecks are left", n)
	}
}

// A turn with an old copy that is degraded, or that waited too long, must leave nothing to a backfill that has ended.
func TestRecheckAddsOnlyTheMissedSeries(t *testing.T) {
	for _, reads := range []struct {
		degraded bool
		waited   time.Duration
	}{{degraded: true}, {waited: app.MaxWaited + 1}} {
		c := newMemoryCluster(t)
		old, current := c.apply(shop), c.apply(withSums)
		kind, owner, runner := entitykind.Kind.MustDefine(), &pb.Entity{}, &grains.Runner{}
		run := func(appState *pb.App, degraded bool, waited time.Duration, name string, payload []byte) grains.Outcome {
			e, _ := kind.Event(name)
			message, _ := e.Decode(payload)
			return runner.Run(e, grains.Input{Grain: grains.Ref{Kind: app.EntityKind, Key: "shop/card/a"}, Seq: 1, Now: 1,
				Reads: &grains.TurnReads{Waited: waited, Copies: map[grains.Ref]grains.Copy[proto.Message]{
					app.RegistryRef("shop"): {State: appState, Degraded: degraded}}}}, owner, message)
		}
		payload, _ := (&pb.Event{Type: "sale", Json: `{"card":"a","cents":10}`}).MarshalVT()
		out, due := run(old, reads.degraded, reads.waited, app.EventType, payload), &pb.RecheckDue{}
		if len(out.Effects) != 1 || due.UnmarshalVT(out.Effects[0].Payload) != nil {
			t.Fatalf("want a reminder, got %+v", out)
		}
		payload, _ = due.Recheck.MarshalVT()
		if out = run(current, false, 0, app.RecheckType, payload); out.Err != nil || len(out.Effects) != 0 {
			t.Fatalf("got %+v", out)
		}
		if err := aggregate.Unpack(owner); err != nil {
			t.Fatal(err)
		} else if s := owner.Series; len(s) != 2 || len(s[0].Times) != 1 || len(s[1].Times) != 1 {
			t.Errorf("want one sample in each of two series, got %v", s)
		}
	}
}

func TestVersionBecomesActiveWithItsLastPart(t *testing.T) {
	c := newMemoryCluster(t)
	c.apply(shop)
	since := c.apply(withSums).Backfill.Since
	c.sell("a")
	c.expect("till", "t", "[10 1]")
	if app := c.apply(withSums + "derive: {twice: 2 * cents}"); app.Backfill.Since != since || app.Pending.Number != 3 {
		t.Fatalf("a version without further features must continue the backfill: %v", app)
	}
	for _, e := range []*pb.PartFilled{
		{Since: since}, {Since: since}, {Since: since - 1, Part: 1}, {Since: since, Part: 1},
	} {
		if c.app().Active.Number != 1 {
			t.Fatalf("active before %v", e)
		}
		c.publish(app.RegistryGrain("shop"), grainstest.Event{Message: e})
	}
	if app := c.app(); app.Active.Number != 3 || app.Pending != nil {
		t.Fatalf("got %v", app)
	}
	c.apply(shop)
	for _, want := range []int{2, 1} { // a node with an older copy may still decide with the removed feature
		c.sell("a")
		if series := c.entity("shop/till/t").Series; len(series) != want {
			t.Errorf("got the series %v, want %d", series, want)
		}
		c.Advance(app.Fence)
	}
	c.expect("till", "t", "[3]")
}

func TestHotKeyGetsBatches(t *testing.T) {
	c := newMemoryCluster(t)
	c.apply(withSums)
	for i := range becomesHot + 1000 {
		c.sell(fmt.Sprint(i % 500))
	}
	c.expect("till", "t", fmt.Sprint([]int{10 * becomesHot, becomesHot}))
	c.Advance(flushAfter)
	c.expect("till", "t", fmt.Sprint([]int{10 * (becomesHot + 1000), becomesHot + 1000}))
	if !registrykind.MayCombine(c.app(), c.Now()) {
		t.Error("wait=all would not flush the combiners")
	}
	c.Advance(2 * registrykind.HotFor)
	c.sell("a")
	c.expect("till", "t", fmt.Sprint([]int{10 * (becomesHot + 1001), becomesHot + 1001}))
}

func TestCombinerBoundsItsBatch(t *testing.T) {
	c := newMemoryCluster(t)
	c.apply(shop)
	var b aggregate.Builder
	for range 100 {
		b.Add(2, aggregate.Sample{Time: 1, Text: strings.Repeat("x", aggregate.MaxTextBytes)})
	}
	const keys = 30
	for i := range keys {
		c.publish(app.CombinerGrain("shop", 0),
			grainstest.Event{Message: &pb.Delivery{Key: fmt.Sprint("shop/till/", i), Update: b.Update}})
		if size := proto.Size(c.State(app.CombinerGrain("shop", 0))); size > 2*flushBytes {
			t.Fatalf("the combiner has %d bytes", size)
		}
	}
	c.Advance(flushAfter)
	for i := range keys {
		c.expect("till", fmt.Sprint(i), "[100]")
	}
}
