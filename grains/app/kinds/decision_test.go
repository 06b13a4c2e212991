package kinds

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/kinds/entitykind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/grainstest"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	treesv1 "github.com/granary-dev/granary/proto/granary/trees/v1"
)

const decidingShop = `
app: shop
events:
  sale: {id: id, fields: {id: string, card: string, till: string, cents: int}}
entities:
  card: {key: card, features: {n: {count: sale}}}
  till: {key: till, features: {n: {count: sale}, bad: {count: fraud}}}
labels:
  fraud: {of: sale, otherwise: false}
models:
  own: {learn: fraud}
decide:
  sale:
    rules:
      - {name: new_till, when: till.n == 0, then: review}
`

func (c memoryCluster) store(key, event, json string) *pb.Stored {
	c.t.Helper()
	reply, err := c.Publish(app.EntityGrain("shop/"+key), grainstest.Event{Message: &pb.Event{Type: event, Json: json}})
	if err != nil {
		c.t.Fatal(err)
	}
	if routing, ok := reply.(*pb.Routing); ok {
		return entitykind.Reply(routing)
	}
	stored, _ := reply.(*pb.Stored)
	return stored
}

func (c memoryCluster) decideSale(id string) *pb.Stored {
	c.t.Helper()
	return c.store("card/a", "sale", fmt.Sprintf(`{"id":%q,"card":"a","till":"t","cents":10}`, id))
}

func (c memoryCluster) labelSale(id string, value bool, at int) {
	c.t.Helper()
	c.store("_events/0", "fraud_label", fmt.Sprintf(`{"id":%q,"value":%v,"at":%d}`, id, value, at))
}

func (c memoryCluster) saleType() *plan.Event {
	p, _ := plan.Of(c.app())
	return p.Active.Event("sale")
}

// summary has the outcome, what was unavailable, and the features.
func summary(event *plan.Event, j *pb.Judgment) string {
	d := proto.CloneOf(j.Decision)
	event.AddFeatures(d, j.Values)
	var values []any
	for _, v := range d.Row.Values {
		values = append(values, plan.FromProto(v))
	}
	return fmt.Sprint(d.Outcome, " ", d.Unavailable, " ", values, " incomplete ", d.Row.Incomplete)
}

func TestDecisionNamesWhatWasUnavailable(t *testing.T) {
	c := newMemoryCluster(t)
	c.apply(decidingShop)
	for i, step := range []struct{ down, want string }{
		{app.EntityGrain("shop/till/t"), "approve [till] [0 <nil> <nil>] incomplete [1 2]"},
		{app.ModelGrain(c.saleType().Decider.Models[0].Key), "approve [own] [1 1 0] incomplete []"},
		{app.ListsGrain("shop"), "approve [lists] [2 2 0] incomplete []"},
		{"", "approve [] [3 3 0] incomplete []"},
	} {
		c.SetUnavailable(step.down)
		if got := summary(c.saleType(), c.decideSale(fmt.Sprint(i)).Judgment); got != step.want {
			t.Errorf("without %s: got %s, want %s", step.down, got, step.want)
		}
	}
}

func TestOldCopyOfAnEntityLacksNewFeatures(t *testing.T) {
	c := newMemoryCluster(t)
	c.apply(decidingShop)
	c.decideSale("1")
	old := grains.Copy[proto.Message]{State: c.State(app.EntityGrain("shop/till/t")), Seq: 1, Degraded: true}
	since := c.apply(strings.Replace(decidingShop, "bad:", "new: {count: sale.cents}, bad:", 1)).Backfill.Since
	for part := range uint32(2) {
		c.publish(app.RegistryGrain("shop"), grainstest.Event{Message: &pb.PartFilled{Since: since, Part: part}})
	}
	handler, _ := entitykind.Kind.MustDefine().Event(app.EventType)
	out, routing := new(grains.Runner).Run(handler, grains.Input{Grain: app.EntityRef("shop/card/b"), Seq: 1,
		Now: c.Now().UnixMicro(), Reads: &grains.TurnReads{Copies: map[grains.Ref]grains.Copy[proto.Message]{
			app.RegistryRef("shop"): {State: c.app()}, app.EntityRef("shop/till/t"): old}}},
		&pb.Entity{}, &pb.Event{Type: "sale", Json: `{"card":"b","till":"t"}`}), &pb.Routing{}
	if err := cmp.Or(out.Err, routing.UnmarshalVT(out.Value)); err != nil {
		t.Fatal(err)
	}
	if got := summary(c.saleType(), routing.Judgment); got != "approve [till own lists] [0 1 <nil> 0] incomplete [2]" {
		t.Errorf("got %s", got)
	}
}

func TestRecheckDecidesOnce(t *testing.T) {
	for _, source := range []string{decidingShop, strings.Replace(decidingShop, "id: id, ", "", 1)} {
		c := newMemoryCluster(t)
		c.apply(source)
		c.SetUnavailable(app.RegistryGrain("shop"))
		stored := c.decideSale("1")
		if c.Advance(time.Hour); stored.Judgment != nil || stored.UndecidedId == "" || len(c.Stream(app.DecisionStream)) > 0 {
			t.Fatalf("without the app: got %v and %v", stored, c.Stream(app.DecisionStream))
		}
		c.SetUnavailable()
		c.Advance(time.Hour)
		id := map[bool]string{true: "1", false: stored.UndecidedId}[source == decidingShop]
		held, published := c.State(app.CaseGrain("shop/sale/"+id)).(*pb.Case), c.Stream(app.DecisionStream)
		if len(published) != 1 ||
			!proto.Equal(published[0].(*appv1.Decided).Decision, held.Opened.GetJudgment().GetDecision()) {
			t.Fatalf("the stream has %v, and the case %v", published, held)
		} else if got := summary(c.saleType(), held.Opened.Judgment); got != "review [] [0 0 0] incomplete []" {
			t.Errorf("got %s", got)
		}
		c.labelSale(id, true, 1)
		c.expect("till", "t", "[1 1]")
	}
}

// route runs a turn of the card a with a copy of the app.
func (c memoryCluster) route(owner *pb.Entity, e proto.Message, appCopy grains.Copy[proto.Message],
) (*pb.Routing, []grains.Effect) {
	handler, _ := entitykind.Kind.MustDefine().Event(string(proto.MessageName(e)))
	reads := &grains.TurnReads{Copies: map[grains.Ref]grains.Copy[proto.Message]{app.RegistryRef("shop"): appCopy,
		app.ListsRef("shop"): {}}}
	in := grains.Input{Grain: app.EntityRef("shop/card/a"), Seq: 1, Now: c.Now().UnixMicro(), Reads: reads}
	out, routing := new(grains.Runner).Run(handler, in, owner, e), &pb.Routing{}
	err := cmp.Or(out.Err, routing.UnmarshalVT(out.Value))
	if err != nil {
		c.t.Fatal(err)
	}
	return routing, out.Effects
}

func TestRechecksCountAnOutcomeOnce(t *testing.T) {
	const decide = "decide: {sale: {otherwise: decline}}"
	counting := strings.Replace(shop, "{n:", "{declines: {count: sale, outcome: decline}, n:", 1) + decide
	for name, versions := range map[string][]string{
		"counted before it is decided":  {shop, counting},
		"decided before it is counted":  {shop + decide},
		"decided and counted in a turn": {counting},
	} {
		c := newMemoryCluster(t)
		for _, source := range versions {
			c.apply(source)
		}
		old := proto.Clone(c.app())
		since := c.apply(counting).Backfill.GetSince()
		for part := range uint32(2) {
			c.publish(app.RegistryGrain("shop"), grainstest.Event{Message: &pb.PartFilled{Since: since, Part: part}})
		}
		owner, got := &pb.Entity{}, map[uint32]int{}
		var next proto.Message = &pb.Event{Type: "sale", Json: `{"card":"a"}`}
		for _, app := range []proto.Message{old, old, c.app(), c.app()} {
			routing, effects := c.route(owner, next, grains.Copy[proto.Message]{State: app, Seq: 1, Degraded: true})
			aggregate.Samples(&pb.Update{Samples: routing.Own}, func(series uint32, _ aggregate.Sample) { got[series]++ })
			due := &pb.RecheckDue{}
			err := due.UnmarshalVT(effects[len(effects)-1].Payload)
			if err != nil {
				t.Fatal(err)
			}
			next = due.Recheck
		}
		if !slices.Equal(slices.Collect(maps.Values(got)), []int{1, 1}) {
			t.Errorf("%s: the series got %v samples, want one in each of two", name, got)
		}
	}
}

func TestCopyFromBeforeDecideLeavesTheDecisionToARecheck(t *testing.T) {
	c := newMemoryCluster(t)
	old := grains.Copy[proto.Message]{State: proto.Clone(c.apply(decidingShop[:strings.Index(decidingShop, "models:")])),
		Seq: 1, Degraded: true}
	c.apply(decidingShop)
	owner := &pb.Entity{}
	first, effects := c.route(owner, &pb.Event{Type: "sale", Json: `{"id":"1","card":"a"}`}, old)
	due := &pb.RecheckDue{}
	if !first.Undecided || len(first.Own) == 0 || len(effects) != 1 || due.UnmarshalVT(effects[0].Payload) != nil {
		t.Fatalf("the first turn must count the event and only set a reminder, but has %v and %v", first, effects)
	}
	second, _ := c.route(owner, due.Recheck, grains.Copy[proto.Message]{State: c.app(), Seq: 2})
	if second.Judgment == nil || len(second.Own) > 0 || len(second.Expected) != 1 {
		t.Fatalf("the recheck must only decide and open the case, but has %v", second)
	}
	if got := summary(c.saleType(), second.Judgment); got != "approve [app own] [0 <nil> <nil>] incomplete []" {
		t.Errorf("got %s", got)
	}
}

func TestEventsWithoutIDsGetTheirOwnCases(t *testing.T) {
	c := newMemoryCluster(t)
	c.apply(decidingShop)
	var ids []string
	for range 3 {
		ids = append(ids, c.store("card/a", "sale", `{"card":"a","till":"t"}`).Judgment.Decision.Id)
	}
	c.labelSale(ids[0], true, 1)
	c.labelSale(ids[2], true, 1)
	c.expect("till", "t", "[3 2]")
}

// The label with the latest time holds, whatever the order of the labels and their event, and however often they come.
func TestLabelsInAnyOrder(t *testing.T) {
	const sale = 0
	for _, steps := range [][]int{ // a label's time, which is negative if its value is false
		{sale, 1}, {1, sale}, {sale, 1, 1, 2}, {1, 1, sale, 1}, {sale, 1, -2}, {sale, -2, 1}, {1, -2, sale}, {-2, sale, 1},
		{sale, 1, -2, 3}, {sale, 3, -2, 1}, {sale, 1, 3, -2}, {sale, -1}, {sale, 1, -2, -3, -3}, {1},
	} {
		c := newMemoryCluster(t)
		c.apply(decidingShop)
		c.decideSale("other")
		c.labelSale("other", true, 1)
		latest, sales, frauds := 0, 1, 1
		for _, step := range steps {
			if c.Advance(time.Second); step == sale {
				c.decideSale("1")
				sales++
				continue
			} else if step*step > latest*latest {
				latest = step
			}
			c.labelSale("1", step > 0, max(step, -step))
		}
		if latest > 0 && slices.Contains(steps, sale) {
			frauds++
		}
		c.expect("till", "t", fmt.Sprint([]int{sales, frauds}))
		sample := c.State(app.LearnerKind + "/" + c.saleType().Decider.Models[0].Key).(*pb.Trainer).Sample
		if len(sample.Frauds) != frauds {
			t.Errorf("after %v the trainer has %d positives, want %d", steps, len(sample.Frauds), frauds)
		}
	}
}

func TestDecisionDuringABackfillUsesTheActiveFeatures(t *testing.T) {
	c := newMemoryCluster(t)
	c.apply(decidingShop)
	c.decideSale("1")
	since := c.apply(strings.ReplaceAll(decidingShop, "count: sale}", "count: sale, over: 1d}")).Backfill.Since
	for i, want := range []string{"approve [] [1 1 0] incomplete []", "approve [] [2 2 0] incomplete []"} {
		c.Advance(2 * app.Fence)
		if got := summary(c.saleType(), c.decideSale(fmt.Sprint("pending", i)).Judgment); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	for part := range uint32(2) {
		c.publish(app.RegistryGrain("shop"), grainstest.Event{Message: &pb.PartFilled{Since: since, Part: part}})
	}
	// No worker has added the first sale.
	if got := summary(c.saleType(), c.decideSale("active").Judgment); got != "approve [] [2 2 0] incomplete []" {
		t.Errorf("got %s", got)
	}
}

func TestShadowsChangeNothing(t *testing.T) {
	shadowed := strings.NewReplacer("models:\n", "models:\n  next: {learn: fraud, shadow: true}\n",
		"rules:\n", "rules:\n      - {name: all, when: next > 0, then: decline, shadow: true}\n").Replace(decidingShop)
	c := newMemoryCluster(t)
	c.apply(shadowed)
	decider := c.saleType().Decider
	constant := func(name string, score float64) *pb.Model {
		return &pb.Model{Name: name, Trees: &treesv1.Ensemble{Bias: score}}
	}
	c.publish(app.ModelGrain(decider.Models[0].Key),
		grainstest.Event{Message: &pb.SetModels{Models: []*pb.Model{constant("next", 0.75), constant("own", 0.25)}}})
	for i, want := range []string{"review/new_till", "approve/"} {
		d := c.decideSale(fmt.Sprint(i)).Judgment.Decision
		if d.Outcome+"/"+d.Rule != want || d.Shadow.Outcome != "decline" || slices.Contains(d.Matched, "all") {
			t.Errorf("got %v, want %s", d, want)
		}
		if p := decider.Probability(d, decider.Models[0].LabelID); p != 0.25 {
			t.Errorf("the live model's examples are sampled by the score %v, which is not its own", p)
		}
	}
}

// A leader that is lost after its calls leaves holds. Its successor may make no calls for the retry.
// appLookup returns the first lookup of an Event or a Recheck at the card "a". The others follow from it.
func appLookup(e proto.Message) grains.Lookup {
	handler, _ := entitykind.Kind.MustDefine().Event(string(proto.MessageName(e)))
	return handler.Lookups("shop/card/a", e)[0]
}

func TestUpdateEndsTheHoldOfAnEarlierAttempt(t *testing.T) {
	const till = "shop/till/t"
	c := newMemoryCluster(t)
	beforeDecide := proto.Clone(c.apply(decidingShop[:strings.Index(decidingShop, "models:")]))
	current := grains.Copy[proto.Message]{State: c.apply(decidingShop), Seq: 2}
	sale := &pb.Event{Type: "sale", Json: `{"id":"1","card":"a","till":"t"}`}
	lookups := appLookup(sale).Then("shop/card/a", sale, c.app())
	held := lookups[len(lookups)-1].Call.ID

	late, target := proto.CloneOf(sale), c.saleType().Target("till")
	late.Prefetched = []*pb.Prefetched{{Stamp: entitykind.PrefetchStamp(target, till),
		Values: eval.AppendFeatures(nil, &pb.Entity{}, target.Queries, 1, eval.Live)}}
	for name, retry := range map[string]struct {
		event *pb.Event
		app   grains.Copy[proto.Message]
	}{
		"that has become late":     {late, current},
		"without the app":          {sale, grains.Copy[proto.Message]{State: &pb.App{}, Degraded: true}},
		"with an outdated version": {sale, grains.Copy[proto.Message]{State: beforeDecide, Seq: 1, Degraded: true}},
	} {
		owner, due := &pb.Entity{}, &pb.RecheckDue{}
		routing, effects := c.route(owner, retry.event, retry.app)
		if routing.Undecided && due.UnmarshalVT(effects[len(effects)-1].Payload) == nil {
			_, later := c.route(owner, due.Recheck, current)
			effects = append(effects, later...)
		}
		var tokens []uint64
		for _, effect := range effects {
			update := &pb.Update{}
			if effect.To.Key == till && update.UnmarshalVT(effect.Payload) == nil {
				tokens = append(tokens, update.Token)
			}
		}
		if !slices.Equal(tokens, []uint64{held}) {
			t.Errorf("a retry %s sends the tokens %v, but the till holds %d", name, tokens, held)
		}
	}
}
