package stats

import (
	"math"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// The verdicts on a variant's rate against that of the control.
const (
	Higher  = "higher"
	Lower   = "lower"
	Unclear = "unclear"
	TooFew  = "too_few"
)

const (
	significance = 0.05
	// An interval needs minGroups effective groups, and as many with a true label.
	minGroups = 10
)

// group sums some units of a split. The lists of a unit are correlated, but groups are independent.
type group struct{ lists, positives float64 }

// ratio is the number of true labels per list.
type ratio struct {
	group
	value, variance float64
	// effective is Kish's effective number of groups, which is near 1 if one unit has most of the lists.
	effective float64
	// labelled is the number of groups with a true label.
	labelled int
}

// ratioOf uses the jackknife. The delta method would understate the variance, because a heavy unit pulls the rate
// towards its own and so has a small residual.
func ratioOf(groups []group) (r ratio) {
	squares := 0.0
	for _, g := range groups {
		r.lists += g.lists
		r.positives += g.positives
		squares += g.lists * g.lists
		if g.positives > 0 {
			r.labelled++
		}
	}
	r.value = r.positives / max(1, r.lists)
	if len(groups) < minGroups {
		return r
	}
	r.effective = r.lists * r.lists / squares
	for _, g := range groups {
		shift := (r.positives-g.positives)/(r.lists-g.lists) - r.value
		r.variance += shift * shift
	}
	// Even if all groups agree, the count is uncertain by one label.
	r.variance = max(r.variance, 1/(r.lists*r.lists))
	return r
}

func (r ratio) estimate() *appv1.Estimate {
	e := &appv1.Estimate{Value: r.value}
	if r.effective >= minGroups && r.labelled >= minGroups {
		margin := criticalT(significance, r.effective-1) * math.Sqrt(r.variance)
		e.Low, e.High = new(max(0, r.value-margin)), new(r.value+margin)
	}
	return e
}

// compare applies Bonferroni's correction for the number of comparisons with the control.
func (r ratio) compare(control ratio, comparisons int) (difference *appv1.Estimate, verdict string) {
	if r.lists == 0 || control.lists == 0 {
		return nil, TooFew
	}
	e := &appv1.Estimate{Value: r.value - control.value}
	effective := min(r.effective, control.effective)
	if effective < minGroups || r.labelled+control.labelled < minGroups {
		return e, TooFew
	}
	margin := criticalT(significance/float64(comparisons), effective-1) * math.Sqrt(r.variance+control.variance)
	e.Low, e.High = new(e.Value-margin), new(e.Value+margin)
	switch {
	case *e.Low > 0:
		return e, Higher
	case *e.High < 0:
		return e, Lower
	}
	return e, Unclear
}

// criticalT returns the two-sided critical value of Student's t, within 0.1% from 9 degrees of freedom on
// (Abramowitz and Stegun, 26.7.5).
func criticalT(alpha, degrees float64) float64 {
	z := math.Sqrt2 * math.Erfcinv(alpha)
	s := z * z
	first := (s + 1) / 4
	second := ((5*s+16)*s + 3) / 96
	third := (((3*s+19)*s+17)*s - 15) / 384
	return z * (1 + (first+(second+third/degrees)/degrees)/degrees)
}
