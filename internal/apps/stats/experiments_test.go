package stats

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/granary-dev/granary/internal/kinds/app"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/kinds/app/tally"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const rankedSource = `
app: pay
edition: 2
events:
  view: {fields: {visitor: string, item: string}}
  home: {fields: {id: string, visitor: string}, id: id}
  click: {fields: {list: string, item: string}}
entities:
  visitor: {key: visitor, features: {views: {count: view}}}
  item: {key: item, features: {views: {count: view}}}
labels:
  clicked: {of: home, by: click.list, item: click.item}
  bought: {of: home}
models:
  ctr: {learn: clicked}
rank:
  home: {each: item, from: request, split: visitor, score: {a: source.score, b: ctr}}
`

type emptyStore struct{}

func (emptyStore) Model(*plan.Model) (*pb.Model, bool) { return nil, false }
func (emptyStore) Lists() (*plan.Lists, bool)          { return nil, false }

// Read reports every key as unavailable.
func (emptyStore) Read(_ *plan.View, keys []string) func() []*plan.Copy {
	return func() []*plan.Copy { return make([]*plan.Copy, len(keys)) }
}

func (w *world) active() *plan.Version {
	p, _ := plan.Of(w.State(app.RegistryGrain("pay")).(*pb.App))
	return p.Active
}

func rankFor(v *plan.Version, visitor, list int) *pb.Event {
	ranker, text := v.Event("home").Ranker, fmt.Sprintf(`{"id":"%d","visitor":"%d","items":[]}`, list, visitor)
	request, _ := ranker.ReadRequest(text, 0)
	return &pb.Event{Type: "home", Json: text, Ranked: ranker.Rank(request, emptyStore{})}
}

// audience is some visitors, whose numbers of lists and click rates differ widely unless they are alike.
type audience struct {
	variants, visitors int
	alike              bool
	// rate is the mean, and lift its relative increase outside the control.
	rate, lift float64
	// The first visitor is a bot that clicks in each of its botLists.
	botLists int64
}

func (a audience) visit(random *rand.Rand, variant uint32) (lists, clicks int64) {
	lists, rate := 1, a.rate*(1+a.lift*float64(min(1, variant)))
	if !a.alike {
		lists = int64(min(300, math.Pow(random.Float64(), -1/1.1)))
		rate *= 4 * math.Pow(random.Float64(), 3)
	}
	for range lists {
		if random.Float64() < rate {
			clicks++
		}
	}
	return lists, clicks
}

// run draws its visitors from those that the ranker has assigned.
func (a audience) run(seed uint64, v *plan.Version, assigned []*pb.Ranked) []*appv1.VariantStats {
	random := rand.New(rand.NewPCG(seed, 70))
	var parts [app.Tallies]pb.Tally
	for i, r := range assigned[random.IntN(len(assigned)-a.visitors):][:a.visitors] {
		lists, clicks := a.visit(random, r.Assignment.Variant)
		if i == 0 && a.botLists > 0 {
			lists, clicks = a.botLists, a.botLists
		}
		tally.AddList(&parts[r.Assignment.Group%app.Tallies], &pb.ListCount{Event: "home", Assignment: r.Assignment,
			Variant: r.Ranking.Variant, Lists: lists, Labels: []*pb.LabelCount{{Label: v.Labels[0].Id, Positives: clicks}}})
	}
	merged := &pb.Tally{}
	for i := range parts {
		tally.Merge(merged, &parts[i])
	}
	return Experiments(v, merged)[0].Variants
}

// differsPerList is the usual test of two proportions, which takes the lists for independent.
func differsPerList(a, b *appv1.VariantStats) bool {
	p, q := a.Rates[0].Rate.Value, b.Rates[0].Rate.Value
	return math.Abs(p-q) > 1.96*math.Sqrt(p*(1-p)/float64(a.Lists)+q*(1-q)/float64(b.Lists))
}

// shares returns the percentage of seeds in which some variant gets each verdict, or differs "per list".
func (a audience) shares(t *testing.T, seeds float64) map[string]float64 {
	variants := []string{"b: ctr", "c: ctr", "d: ctr", "e: ctr"}[:a.variants-1]
	v := newWorld(t, strings.Replace(rankedSource, "b: ctr", strings.Join(variants, ", "), 1)).active()
	assigned := make([]*pb.Ranked, 20_000)
	for i := range assigned {
		assigned[i] = rankFor(v, i, i).Ranked
	}
	shares := map[string]float64{}
	for seed := range uint64(seeds) {
		all := a.run(seed, v, assigned)
		for _, verdict := range []string{Higher, Lower, TooFew} {
			if slices.ContainsFunc(all, func(v *appv1.VariantStats) bool { return v.Rates[0].Verdict == verdict }) {
				shares[verdict] += 100.0 / seeds
			}
		}
		if differsPerList(all[0], all[1]) {
			shares["per list"] += 100.0 / seeds
		}
	}
	t.Logf("higher %.1f%%, lower %.1f%%, too few %.1f%%; per list %.1f%%", shares[Higher], shares[Lower], shares[TooFew],
		shares["per list"])
	return shares
}

func TestEqualVariantsRarelyDiffer(t *testing.T) {
	for name, c := range map[string]struct {
		audience
		minPerList, maxTooFew float64
	}{
		"alike":         {audience{variants: 2, visitors: 1000, rate: 0.2, alike: true}, 0, 0},
		"unequal":       {audience{variants: 2, visitors: 2000, rate: 0.2}, 40, 1},
		"five variants": {audience{variants: 5, visitors: 1000, rate: 0.2, alike: true}, 0, 0},
		"rare label":    {audience{variants: 2, visitors: 1000, rate: 0.004}, 0, 20},
		"few visitors":  {audience{variants: 2, visitors: 60, rate: 0.2}, 10, 100},
		"small bot":     {audience{variants: 2, visitors: 1000, rate: 0.1, botLists: 500}, 90, 20},
		"heavy bot":     {audience{variants: 2, visitors: 1000, rate: 0.1, botLists: 50_000}, 90, 100},
	} {
		t.Run(name, func(t *testing.T) {
			s := c.shares(t, 1000)
			if s[Higher]+s[Lower] > 6.5 { // 5%, and two standard errors
				t.Error("equal variants differ too often")
			}
			if s["per list"] < c.minPerList || s[TooFew] > c.maxTooFew {
				t.Error("the audience does not test the intervals")
			}
		})
	}
}

func TestRealDifferenceIsFound(t *testing.T) {
	better := audience{variants: 2, visitors: 10_000, rate: 0.1, lift: 0.5}.shares(t, 200)
	broken := audience{variants: 2, visitors: 1000, rate: 0.1, lift: -1}.shares(t, 200)
	if better[Higher] < 90 || broken[Lower] < 90 {
		t.Error("want the right verdict in 90% of the seeds")
	}
}

func TestCriticalTEqualsTheTable(t *testing.T) {
	for _, c := range [][3]float64{{0.05, 9, 2.262}, {0.01, 9, 3.250}, {0.005, 10, 3.581}, {0.05, 120, 1.980}} {
		if got := criticalT(c[0], c[1]); math.Abs(got/c[2]-1) > 0.001 {
			t.Errorf("%v: got %v", c, got)
		}
	}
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
	w.apply(strings.Replace(rankedSource, "each:", "candidates: 50, each:", 1))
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
