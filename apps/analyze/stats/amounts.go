package stats

import (
	"math"

	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Amounts is the money of one variant in one currency, by the group of the split.
type Amounts struct {
	Units, Sums [plan.Groups]float64
	Orders      int64
}

// CompareAmounts estimates each variant's amount per unit, and its difference from the first variant's. The intervals
// of the differences hold jointly for a number of currencies.
func CompareAmounts(variants []Amounts, currencies int) (all []*appv1.VariantAmount) {
	var control ratio
	for i, v := range variants {
		var groups [plan.Groups]group
		for g := range groups {
			groups[g] = group{v.Units[g], v.Sums[g]}
		}
		r := ratioOf(groups[:], v.Orders)
		amount := &appv1.VariantAmount{Sum: RoundAmount(r.sum)}
		if r.size > 0 {
			// The mean of skewed amounts has no reliable interval. In a difference, the skew mostly cancels.
			amount.PerUnit = &appv1.Estimate{Value: r.value}
		}
		if i == 0 {
			control = r
		} else {
			amount.PerUnitDifference, amount.Verdict = r.compare(control, currencies*(len(variants)-1))
		}
		all = append(all, amount)
	}
	return all
}

// RoundAmount removes the floating-point error from a sum of money.
func RoundAmount(sum float64) float64 { return math.Round(sum*plan.AmountScale) / plan.AmountScale }
