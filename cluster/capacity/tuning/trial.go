package tuning

import (
	"fmt"
	"math"
	"slices"
)

// criteria says for each metric which direction is better and which relative difference is too small to matter.
// evidence multiplies the t statistic that adopts a value: most clients set their own pace, so a gain in throughput is
// usually chance.
var criteria = [metrics]struct {
	sign, tolerance, evidence float64
	gain                      string
}{
	throughput: {+1, 0.02, 1.5, "%.0f%% more throughput"},
	latency:    {-1, 0.05, 1, "%.0f%% lower p99"},
	cpu:        {-1, 0.03, 1, "%.0f%% less CPU per turn"},
	background: {+1, 0.10, 1, "%.0f%% more background work"},
}

const (
	// A trial ends in a tie after maxPairs, or after half as many if no metric differs.
	maxPairs = 12
	// The t statistics that adopt and drop a value. They are raised while there are few measurements.
	adoptT, dropT = 3.0, 2.6
	// A recheck may take recheckFactor times as long, and needs a t statistic of recheckT.
	recheckFactor, recheckT = 3, 4.5
	// harm is the loss, as a logarithm, that ends a trial after two pairs whatever the noise.
	harm = 0.4
)

type verdict int

const (
	undecided verdict = iota
	better
	worse
	tie
)

// trial compares one other value of a knob with the current one. It measures both in pairs of adjacent windows, in
// random order, so that a changing workload or machine affects them alike.
type trial struct {
	move
	// recheck is set if the settings have already won a round. Rechecks go on forever, so they must rarely err.
	recheck bool
	// tight is set if the current value is near or above the goal.
	tight bool

	trying bool         // the open window has the other value
	first  *measurement // of the open pair

	differences [metrics][]float64 // of each pair: the other value minus the current one
	other       measurement        // mean with the other value
}

// add takes the measurement of the open window, and reports whether that completed a pair.
func (t *trial) add(m measurement) bool {
	if t.first == nil {
		t.first, t.trying = &m, !t.trying
		return false
	}
	current, other := m, *t.first
	if t.first = nil; t.trying {
		current, other = other, current
	}
	if t.knob == BackgroundBudget && !current.tight() && !other.tight() {
		other[throughput] = current[throughput] // within the goal, background work may compete with clients
	}
	for i := range metrics {
		t.differences[i] = append(t.differences[i], other[i]-current[i])
		t.other[i] += (other[i] - t.other[i]) / float64(len(t.differences[i]))
	}
	return true
}

// noise estimates the variance between adjacent windows with equal settings. It keeps a trial from trusting a few
// pairs that agree by chance.
type noise struct {
	variance, last measurement
	count          float64
}

// noiseWeight is the most pairs that the estimate is worth in a trial.
const noiseWeight = 6

func (n *noise) add(m measurement) {
	for i := range m {
		d := min(math.Abs(m[i]-n.last[i]), harm)
		n.variance[i] += (d*d - n.variance[i]) / min(n.count+1, 32)
	}
	n.last = m
	n.count++
}

// difference returns the mean difference in a metric and its standard error. From four pairs on, the highest and the
// lowest are winsorized, so that one pause of the garbage collector or the disk decides nothing.
func (t *trial) difference(m metric, prior *noise) (mean, stderr float64) {
	all := slices.Sorted(slices.Values(t.differences[m]))
	n, scale := float64(len(all)), 1.0
	if last := len(all) - 1; n >= 4 {
		all[0], all[last], scale = all[1], all[last-1], (n-1)/(n-3)
	}
	var sum, squares float64
	for _, d := range all {
		sum, squares = sum+d, squares+d*d
	}
	own, weight := max(0, squares-sum*sum/n)*scale, min(prior.count/2, noiseWeight)
	return sum / n, math.Sqrt((own + weight*prior.variance[m]) / (n - 1 + weight) / n)
}

// judge is a sequential paired t-test on the metrics in order of priority. A metric decides only if no earlier one
// leans the other way. If the other value is better, advantage says how.
func (t *trial) judge(prior *noise) (v verdict, advantage string) {
	pairs := len(t.differences[throughput])
	if pairs < 2 {
		return undecided, ""
	}
	adopt, limit, caution := adoptT, maxPairs, 1+1/float64(pairs)
	if t.recheck {
		adopt, limit = recheckT, limit*recheckFactor
	}
	last := cpu
	if t.knob == BackgroundBudget {
		last = background
	}
	leansBetter, leansWorse := false, false
	for _, m := range []metric{throughput, latency, last} {
		if m == last && t.tight && pairs < maxPairs/2 {
			leansBetter = true // a cost must not end the trial before a gain in latency can show
		}
		mean, stderr := t.difference(m, prior)
		switch gain, tolerance := criteria[m].sign*mean, criteria[m].tolerance; {
		case math.Abs(gain) <= min(max(stderr, tolerance), 2*tolerance): // too small to matter or to see
		case gain > 0 && !leansWorse && pairs > 2 && gain >= criteria[m].evidence*caution*adopt*stderr:
			return better, fmt.Sprintf(criteria[m].gain, 100*math.Abs(math.Expm1(mean)))
		case gain < 0 && !leansBetter && (-gain >= caution*dropT*stderr || t.harmful(m)):
			return worse, ""
		default:
			leansBetter, leansWorse = leansBetter || gain > 0, leansWorse || gain < 0
		}
	}
	if pairs >= limit || pairs >= limit/2 && !leansBetter && !leansWorse {
		return tie, ""
	}
	return undecided, ""
}

// harmful reports whether every pair lost much in a metric.
func (t *trial) harmful(m metric) bool {
	return !slices.ContainsFunc(t.differences[m], func(d float64) bool { return criteria[m].sign*d > -harm })
}
