package kinds

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/tally"
	"github.com/granary-dev/granary/grains/grainstest"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// rankingShop has the most labels that a file may have. A click gives them all.
func rankingShop() string {
	source := `
app: shop
events: {home: {fields: {card: string}}, click: {fields: {list: string, item: int, good: bool}}}
entities:
  card: {key: card, features: {n: {count: label0}, share: {rate: label7}}}
  item: {key: item, features: {n: {count: home_shown}, a: {count: label0}, b: {count: label7}}}
rank: {home: {each: item, from: request}}
labels:`
	for i := range spec.MaxLabels {
		source += fmt.Sprintf("\n  label%d: {of: home, by: click.list, item: click.item, value: good, otherwise: false}", i)
	}
	return source
}

func (c memoryCluster) showLongestList() {
	ranked := &pb.Ranked{Ranking: &appv1.Ranking{Id: "1"}, Assignment: &pb.Assignment{},
		ItemValues: make([][]byte, plan.MaxLimit)}
	for i := range plan.MaxLimit {
		ranked.Ranking.Items = append(ranked.Ranking.Items, &appv1.RankedItem{Key: fmt.Sprint(i)})
	}
	c.publish(app.EntityGrain("shop/card/a"),
		grainstest.Event{Message: &pb.Event{Type: "home", Json: `{"card":"a"}`, Ranked: ranked}})
}

func (c memoryCluster) clickAll(good bool) {
	for i := range plan.MaxLimit {
		c.store(fmt.Sprint("item/", i), "click", fmt.Sprintf(`{"list":"1","item":%d,"good":%v}`, i, good))
	}
}

func TestPinnedItemCountsButTeachesNoModel(t *testing.T) {
	for _, pinned := range []bool{false, true} {
		c := newMemoryCluster(t)
		c.apply(rankingShop() + "\nmodels: {ctr: {learn: label0}}")
		ranked := &pb.Ranked{Assignment: &pb.Assignment{}, ItemValues: make([][]byte, 1),
			Ranking: &appv1.Ranking{Id: "1", Items: []*appv1.RankedItem{{Key: "0", Pinned: pinned}}}}
		c.publish(app.EntityGrain("shop/card/a"),
			grainstest.Event{Message: &pb.Event{Type: "home", Json: `{"card":"a"}`, Ranked: ranked}})
		c.store("item/0", "click", `{"list":"1","item":0,"good":true}`)
		c.expect("item", "0", "[1 1 1]")
		trainer := c.State(app.LearnerKind + "/" + plan.LabelKey("shop", c.app().Active.Labels[0].Id)).(*pb.Trainer)
		if (trainer.Sample.SizeVT() == 0) != pinned {
			t.Errorf("pinned is %v, and the trainer has %v", pinned, trainer.Sample)
		}
	}
}

func TestLongestListWithEveryLabel(t *testing.T) {
	for name, run := range map[string]func(memoryCluster){
		"labels first": func(c memoryCluster) {
			c.clickAll(false)
			c.showLongestList()
			c.clickAll(true)
		},
		"app unavailable": func(c memoryCluster) {
			c.SetUnavailable(app.RegistryGrain("shop"))
			c.clickAll(true)
			c.showLongestList()
		},
		"during a fetch": func(c memoryCluster) {
			for _, l := range c.app().Active.Labels {
				c.publish(app.ModelGrain(plan.LabelKey("shop", l.Id)),
					grainstest.Event{Message: &fraudv1.Sampler{Mass: 1e15, ClockMicros: c.Now().UnixMicro()}})
			}
			c.showLongestList()
			c.SetUnavailable(app.EntityGrain("shop/card/a"))
			c.clickAll(true)
		},
		"pending labels": func(c memoryCluster) {
			c.apply(strings.ReplaceAll(rankingShop(), "value: good, ", ""))
			c.showLongestList()
			c.clickAll(true)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newMemoryCluster(t)
			c.apply(rankingShop())
			run(c)
			c.SetUnavailable()
			c.Advance(10 * time.Second)
			c.expect("item", "0", "[1 1 1]")
			c.expect("item", "99", "[1 1 1]")
			c.expect("card", "a", "[100 1]")
			sum := &pb.Tally{}
			for i := range app.Tallies {
				tally.Merge(sum, c.State(app.TallyKind+"/"+app.TallyKey("shop", i)).(*pb.Tally))
			}
			unmatched := slices.ContainsFunc(sum.Mismatches, func(m *pb.Mismatch) bool { return m.Count != 0 })
			isWrong := func(l *pb.LabelCount) bool { return l.Positives != plan.MaxLimit }
			if unmatched || sum.Lists[0].Lists != 1 || slices.ContainsFunc(sum.Lists[0].Labels, isWrong) {
				t.Errorf("got %v", sum)
			}
		})
	}
}
