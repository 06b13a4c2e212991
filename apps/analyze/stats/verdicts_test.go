package stats

import (
	"cmp"
	"flag"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/tally"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

var seeds = flag.Int("seeds", 60, "the number of simulated experiments for each audience")

// audience simulates visitors who click and order.
type audience struct {
	// variants follow the control in the file.
	variants string
	// daily is the number of visits per day. With regulars, they come from that many visitors with unequal habits.
	daily, regulars int
	// rate is the control's probability of each label, and lift what the other variants add to it.
	rate, lift float64
	// The other variants get moreLists per visit, and moreMoney per order.
	moreLists int64
	moreMoney float64
	// tail is the exponent of the Pareto distribution of amounts. Up to 2, their variance is infinite.
	tail float64
	// A bot clicks in each of its botLists, every day.
	botLists int64
	// For oldDays, the release does not count units.
	oldDays int
}

// trial is one experiment on an audience.
type trial struct {
	audience
	version  *plan.Version
	random   *rand.Rand
	visitors []*pb.Ranked
	counts   pb.Tally
}

func (r *trial) visit(day, n int) {
	visitor, habit := day*r.daily+n, 1.0
	if r.regulars > 0 {
		visitor = int(float64(r.regulars) * r.random.Float64() * r.random.Float64())
		habit = float64(visitor%5) / 2
	}
	isBot := n == 0 && r.botLists > 0
	if isBot {
		visitor = 0
	}
	ranked := r.visitors[visitor]
	treated := float64(min(1, ranked.Assignment.Variant))
	c := &pb.ListCount{Event: "home", Assignment: ranked.Assignment, Variant: ranked.Ranking.Variant,
		Lists: 1 + int64(treated)*r.moreLists}
	for _, label := range r.version.Labels {
		if r.random.Float64() < habit*r.rate+treated*r.lift {
			amount := math.Pow(r.random.Float64(), -1/cmp.Or(r.tail, 3)) + treated*r.moreMoney
			c.Labels = append(c.Labels, &pb.LabelCount{Label: label.Id, Positives: 1,
				Amount: int64(amount * plan.AmountScale)})
		}
	}
	if isBot {
		c.Lists, c.Labels = r.botLists, []*pb.LabelCount{{Label: r.version.Labels[0].Id, Positives: r.botLists}}
	}
	if day >= r.oldDays {
		c.Units, c.ListsWithUnit = []uint32{ranked.Unit}, c.Lists
	}
	tally.AddList(&r.counts, c)
}

// watch looks at an experiment for each seed, after each day.
func (a audience) watch(t *testing.T, days int, look func(seed, day int, e *appv1.Experiment)) {
	v := newWorld(t, strings.Replace(rankedSource, "b: ctr}", cmp.Or(a.variants, "b: ctr}"), 1)).active()
	visitors := make([]*pb.Ranked, 3*cmp.Or(a.regulars, days*a.daily))
	for i := range visitors {
		visitors[i] = rankFor(v, i, i).Ranked
	}
	for seed := range *seeds {
		r := &trial{audience: a, version: v, random: rand.New(rand.NewPCG(uint64(seed), 70)), visitors: visitors}
		r.random.Shuffle(len(visitors), func(i, j int) { visitors[i], visitors[j] = visitors[j], visitors[i] })
		for day := range days {
			for n := range a.daily {
				r.visit(day, n)
			}
			look(seed, day+1, Experiments(v, &r.counts)[0])
		}
	}
}

func verdictsOf(e *appv1.Experiment) map[string]bool {
	verdicts := map[string]bool{}
	for _, v := range e.Variants {
		for _, r := range v.Rates {
			verdicts[r.Verdict] = true
			verdicts[r.Amount.GetVerdict()] = true
		}
	}
	return verdicts
}

const aTenth = "b: ctr}, shares: {b: 0.1}"

func TestEqualVariantsRarelyDiffer(t *testing.T) {
	for name, a := range map[string]audience{
		"more lists":      {daily: 30, rate: 0.3, moreLists: 2},
		"four variants":   {daily: 30, rate: 0.3, variants: "b: ctr, c: ctr, d: ctr}"},
		"regulars":        {daily: 40, rate: 0.3, regulars: 500},
		"bot":             {daily: 20, rate: 0.1, botLists: 500},
		"rare labels":     {daily: 50, rate: 0.02, variants: aTenth},
		"heavy tail":      {daily: 50, rate: 0.2, variants: aTenth, tail: 1.1},
		"estimated units": {daily: 150, rate: 0.1, variants: aTenth},
		"upgraded":        {daily: 30, rate: 0.3, moreLists: 2, oldDays: 10},
	} {
		t.Run(name, func(t *testing.T) {
			by28, by60 := map[int]bool{}, map[int]bool{}
			a.watch(t, 60, func(seed, day int, e *appv1.Experiment) {
				verdicts := verdictsOf(e)
				if verdicts[Higher] || verdicts[Lower] {
					by60[seed] = true
				}
				if day == 28 && by60[seed] {
					by28[seed] = true
				}
				if day == 60 && (verdicts[TooFew] || e.UnitsEstimated != (name == "estimated units")) {
					t.Fatalf("the audience does not test the intervals: %v", e)
				}
			})
			t.Logf("of %d seeds, %d got a verdict in 28 days, and %d in 60", *seeds, len(by28), len(by60))
			if len(by60) > *seeds/20 {
				t.Error("equal variants differ too often")
			}
		})
	}
}

func TestRealDifferenceIsFound(t *testing.T) {
	for name, c := range map[string]struct {
		audience
		rate, amount string
	}{
		"47% against 31%": {audience{daily: 1200, rate: 0.31, lift: 0.16, moreLists: 2, tail: 9}, Higher, Higher},
		"a tenth":         {audience{daily: 9000, rate: 0.31, lift: 0.16, variants: aTenth, tail: 9}, Higher, Higher},
		"upgraded":        {audience{daily: 3000, rate: 0.31, lift: 0.16, moreLists: 2, oldDays: 1}, Higher, Higher},
		"larger orders":   {audience{daily: 2000, rate: 0.3, moreMoney: 1.5}, Unclear, Higher},
		"broken":          {audience{daily: 1000, rate: 0.1, lift: -1}, Lower, Lower},
	} {
		t.Run(name, func(t *testing.T) {
			found := 0
			c.watch(t, 1, func(_, _ int, e *appv1.Experiment) {
				r := e.Variants[1].Rates[1]
				if r.Verdict == c.rate && r.Amount.Verdict == c.amount {
					found++
				}
				if r.Rate.Value != float64(r.Positives)/float64(e.Variants[1].Lists) {
					t.Fatalf("the rate is not per list: %v", e)
				}
				units := float64(e.Variants[0].GetUnits() + e.Variants[1].GetUnits())
				if (r.PerUnit == nil) != (c.oldDays > 0) || c.oldDays == 0 && math.Abs(units/float64(c.daily)-1) > 0.03 {
					t.Fatalf("wrong units: %v", e)
				}
			})
			t.Logf("found in %d of %d seeds", found, *seeds)
			if found < *seeds*9/10 {
				t.Error("want the right verdicts in 90% of the seeds")
			}
		})
	}
}

func TestStudentizeEqualsTheTable(t *testing.T) {
	for _, c := range [][3]float64{{1.960, 9, 2.262}, {2.576, 9, 3.250}, {2.807, 10, 3.581}, {3.291, 120, 3.373}} {
		if got := studentize(c[0], c[1]); math.Abs(got/c[2]-1) > 0.001 {
			t.Errorf("%v: got %v", c, got)
		}
	}
}
