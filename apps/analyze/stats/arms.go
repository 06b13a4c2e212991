package stats

import (
	"math"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/tally"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// arm is a variant by group.
type arm struct {
	counts [plan.Groups]*pb.ListCount
	units  [plan.Groups]float64
}

// armsOf returns an arm for each variant, and sets the units of the variants if they are known.
func armsOf(e *appv1.Experiment, counts []*pb.ListCount) []arm {
	arms := make([]arm, len(e.Variants))
	known, exact, total := true, true, 0.0
	for i, v := range e.Variants {
		for _, c := range counts {
			if c.Variant != v.Name || c.Lists == 0 { // a label may reach its tally before the list does
				continue
			}
			units, counted := tally.Units(c)
			arms[i].counts[c.Assignment.Group] = c
			arms[i].units[c.Assignment.Group] = units
			known = known && c.ListsWithUnit == c.Lists
			exact = exact && counted
			total += units
		}
	}
	if !known || !exact {
		expectUnits(e, arms, max(1, total))
	}
	if !known {
		return arms
	}
	e.UnitsEstimated = !exact
	for i, v := range e.Variants {
		sum := 0.0
		for _, units := range arms[i].units {
			sum += units
		}
		v.Units = new(int64(math.Round(sum)))
	}
	return arms
}

// expectUnits gives each group its expected share of the units (Horvitz-Thompson). The split is random, so comparisons
// stay unbiased. An error in the total scales all variants alike, and changes no verdict.
func expectUnits(e *appv1.Experiment, arms []arm, total float64) {
	for i, v := range e.Variants {
		if v.Lists == 0 {
			continue
		}
		share := spec.ShareOf(e.Variants, i)
		for g := range plan.Groups {
			arms[i].units[g] = total * share / plan.Groups
		}
	}
}

// measures are the ratios of one label in one variant.
type measures struct{ perList, perUnit, amountPerUnit ratio }

func (a *arm) measure(label uint32) measures {
	var lists, units, amounts [plan.Groups]group
	var positives int64
	for g, c := range a.counts {
		var count *pb.LabelCount
		for _, l := range c.GetLabels() {
			if l.Label == label {
				count = l
			}
		}
		n := max(0, count.GetPositives())
		positives += n
		lists[g] = group{float64(c.GetLists()), float64(n)}
		units[g] = group{a.units[g], float64(n)}
		amounts[g] = group{a.units[g], float64(count.GetAmount()) / plan.AmountScale}
	}
	return measures{ratioOf(lists[:], positives), ratioOf(units[:], positives), ratioOf(amounts[:], positives)}
}
