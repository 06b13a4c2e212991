package stats

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/entitykind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/ranking"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const rankedSource = `
app: pay
edition: 2
events:
  view: {fields: {visitor: string, item: string}}
  home: {fields: {id: string, visitor: string}, id: id}
  click: {fields: {list: string, item: string}}
  order: {fields: {list: string, total: double, at: time}, time: at}
entities:
  visitor: {key: visitor, features: {views: {count: view}}}
  item: {key: item, features: {views: {count: view}}}
labels:
  clicked: {of: home, by: click.list, item: click.item}
  bought: {of: home, by: order.list, amount: order.total}
models:
  ctr: {learn: clicked}
rank:
  home: {each: item, from: request, split: visitor, score: {a: source.score, b: ctr}}
`

// emptyStore has only the methods that rankedSource needs.
type emptyStore struct{ ranking.Store }

func (emptyStore) Model(*plan.Model) (*pb.Model, bool) { return nil, false }
func (emptyStore) Lists() (*plan.Lists, bool)          { return nil, false }

// Read reports every key as unavailable.
func (emptyStore) Read(_ *plan.View, keys []string) func() []*ranking.Copy {
	return func() []*ranking.Copy { return make([]*ranking.Copy, len(keys)) }
}

func (w *world) active() *plan.Version {
	p, _ := plan.Of(w.State(app.RegistryGrain("pay")).(*pb.App))
	return p.Active
}

func rankFor(v *plan.Version, visitor, list int) *pb.Event {
	ranker, text := v.Event("home").Ranker, fmt.Sprintf(`{"id":"%d","visitor":"%d","items":[]}`, list, visitor)
	request, _ := ranking.ReadRequest(ranker, text, 0)
	return &pb.Event{Type: "home", Json: text, Ranked: request.Rank(emptyStore{})}
}

func TestExperimentsFollowVersionsAndLabels(t *testing.T) {
	w := newWorld(t, rankedSource)
	home := func(list int) { w.publish(app.EntityGrain("pay/visitor/1"), rankFor(w.active(), 1, list)) }
	bought := func(list, at int, value bool) {
		w.send("visitor/labels", "bought_label", `{"id":"%d","at":%d,"value":%t}`, list, start.Unix()+int64(at), value)
	}
	bought(1, 0, true) // before its list
	home(1)
	home(2)
	w.apply(rankedSource + "# a comment")
	home(3)
	w.apply(strings.Replace(rankedSource, "b: ctr", "b: item.views", 1))
	bought(2, 0, true) // after its experiment
	bought(3, 0, true)
	bought(3, 1, false)

	res, got := w.report("", start), ""
	for _, e := range res.Experiments {
		v := e.Variants[0]
		got += fmt.Sprintln(e.Active, e.FirstVersion, e.LastVersion, v.Lists, v.Degraded, v.Rates[1].Positives)
	}
	if want := "true 3 3 0 0 0\nfalse 1 2 3 3 2\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if len(res.Models) != 1 || res.Models[0].Trainer == nil || len(res.Models[0].Inputs) == 0 {
		t.Errorf("got the models %v, want ctr with its trainer and inputs", res.Models)
	}
}

func TestAmountsFollowOrdersAndCorrections(t *testing.T) {
	w := newWorld(t, rankedSource)
	// give returns a function that retracts the label.
	give := func(event, json string) func() {
		w.Advance(time.Second)
		e := &pb.Event{Type: event, Json: json}
		_, label := w.active().Event(event).Gives[0].Read(json, w.Now().UnixMicro())
		entitykind.SetOrigins([]*pb.Labelling{{Label: label}}, e)
		w.publish(app.EntityGrain("pay/visitor/labels"), e)
		return func() { w.publish(app.CaseGrain("pay/home/1"), &pb.RetractLabel{Label: label}) }
	}
	order := func(total any, at int64) func() {
		return give("order", fmt.Sprintf(`{"list":"1","total":%v,"at":%d}`, total, start.Unix()+at))
	}
	expect := func(step string, positives int64, sum float64) {
		t.Helper()
		v := w.report("", start).Experiments[0].Variants[rankFor(w.active(), 1, 1).Ranked.Assignment.Variant]
		r := v.Rates[1]
		if v.GetUnits() != 1 || r.Positives != positives || r.Amount.Sum != sum || r.Amount.PerUnit.GetValue() != sum {
			t.Errorf("%s: got %d units and %v, want %d true and the amount %v", step, v.GetUnits(), r, positives, sum)
		}
	}
	first, second := order(10.25, 1), order(20, 3)
	w.publish(app.EntityGrain("pay/visitor/1"), rankFor(w.active(), 1, 1))
	w.publish(app.EntityGrain("pay/visitor/other"), rankFor(w.active(), 1, 2))
	expect("orders before their list", 1, 30.25)
	late := order(5, 0)
	expect("a late order", 1, 35.25)
	repeat := order(20, 3)
	expect("a redelivery", 1, 35.25)
	second()
	expect("one of two copies retracted", 1, 35.25)
	order(1e300, 4)()
	expect("a typo retracted", 1, 35.25)
	refund, unpriced := order(-5, 5), order("null", 6)
	expect("a refund", 1, 30.25)
	cancel := give("bought_label", fmt.Sprintf(`{"id":"1","value":false,"at":%d}`, start.Unix()+7))
	expect("canceled", 0, 0)
	again := order(7, 8)
	expect("ordered again", 1, 7)
	cancel()
	expect("the cancellation retracted", 1, 37.25)
	for _, retract := range []func(){first, late, repeat, refund, unpriced, again} {
		retract()
	}
	expect("all retracted", 0, 0)
}
