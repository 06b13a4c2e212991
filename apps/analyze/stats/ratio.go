package stats

import (
	"math"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// The verdicts on a variant against the control.
const (
	Higher  = "higher"
	Lower   = "lower"
	Unclear = "unclear"
	TooFew  = "too_few"
)

const (
	significance = 0.05
	// An interval needs minGroups effective groups, and as many with a value.
	minGroups = 10
	// priorLabels tunes the confidence sequence, which is tightest at about eight times as many true labels.
	priorLabels = 50
)

// group sums some units of a split. The lists of a unit are correlated, but groups are independent.
type group struct {
	// size counts lists or units, and sum true labels or money.
	size, sum float64
}

// ratio is the sum of some groups over their size.
type ratio struct {
	group
	value, variance float64
	// effective is Kish's effective number of groups, which is near 1 if one group has most of the size.
	effective float64
	// labelled is the number of groups with a sum, and positives that of the true labels.
	labelled  int
	positives int64
}

// ratioOf uses the jackknife. The delta method would understate the variance, because a heavy unit pulls the rate
// towards its own and so has a small residual.
func ratioOf(groups []group, positives int64) ratio {
	r, squares := ratio{positives: positives}, 0.0
	for _, g := range groups {
		r.size += g.size
		r.sum += g.sum
		squares += g.size * g.size
		if g.sum != 0 {
			r.labelled++
		}
	}
	if r.size == 0 {
		return r
	}
	r.value = r.sum / r.size
	r.effective = r.size * r.size / squares
	if r.effective < minGroups {
		return r
	}
	for _, g := range groups {
		shift := (r.sum-g.sum)/(r.size-g.size) - r.value
		r.variance += shift * shift
	}
	// Even if all groups agree, the sum is uncertain by one label.
	oneLabel := r.value / float64(max(1, positives))
	r.variance = max(r.variance, oneLabel*oneLabel)
	return r
}

func (r ratio) estimate() *appv1.Estimate {
	e := &appv1.Estimate{Value: r.value}
	if r.effective >= minGroups && r.labelled >= minGroups {
		margin := studentize(boundary(significance, r.positives), r.effective-1) * math.Sqrt(r.variance)
		e.Low, e.High = new(r.value-margin), new(r.value+margin)
	}
	return e
}

// rate is the estimate of a ratio that cannot be negative.
func (r ratio) rate() *appv1.Estimate {
	e := r.estimate()
	if e.Low != nil {
		*e.Low = max(0, *e.Low)
	}
	return e
}

// compare applies Bonferroni's correction for the number of comparisons in the experiment.
func (r ratio) compare(control ratio, comparisons int) (difference *appv1.Estimate, verdict string) {
	if r.size == 0 || control.size == 0 {
		return nil, TooFew
	}
	e := &appv1.Estimate{Value: r.value - control.value}
	effective := min(r.effective, control.effective)
	if effective < minGroups || r.labelled+control.labelled < minGroups {
		return e, TooFew
	}
	// A small variant that has not had a large order yet understates its variance. The pooled variance covers that, and
	// the separate ones cover the small variant that has had one.
	pooled := r.variance*r.size/control.size + control.variance*control.size/r.size
	variance := max(pooled, r.variance+control.variance)
	z := boundary(significance/float64(comparisons), r.positives+control.positives)
	margin := studentize(z, effective-1) * math.Sqrt(variance)
	e.Low, e.High = new(e.Value-margin), new(e.Value+margin)
	switch {
	case *e.Low > 0:
		return e, Higher
	case *e.High < 0:
		return e, Lower
	}
	return e, Unclear
}

// boundary returns the number of standard errors that a mean ever strays with probability alpha: Robbins's normal
// mixture. Its clock is the true labels, which keep growing even if the same visitors return.
func boundary(alpha float64, positives int64) float64 {
	n := float64(max(1, positives)) / priorLabels
	return math.Sqrt((1 + 1/n) * (math.Log1p(n) - 2*math.Log(alpha)))
}

// studentize turns a quantile of the normal distribution into that of Student's t (Abramowitz and Stegun, 26.7.5).
func studentize(z, degrees float64) float64 {
	s := z * z
	first := (s + 1) / 4
	second := ((5*s+16)*s + 3) / 96
	third := (((3*s+19)*s+17)*s - 15) / 384
	return z * (1 + (first+(second+third/degrees)/degrees)/degrees)
}
