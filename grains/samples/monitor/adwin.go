package monitor

import (
	"cmp"
	"math"
	"slices"

	"github.com/granary-dev/granary/grains/portable"
	monitorv1 "github.com/granary-dev/granary/proto/granary/monitor/v1"
)

const (
	minBucket      = 32 // also the number of values between tests
	bucketsPerSize = 5
	maxWindow      = 100_000
)

// adwin adds a value to the window and drops the older part if its mean differs from that of the rest.
func adwin(a *monitorv1.Adwin, value *monitorv1.Summary, delta float64) result {
	if a.Total.Count%minBucket == 0 {
		a.Buckets = append(compress(a.Buckets), &monitorv1.Summary{})
	}
	merge(a.Buckets[len(a.Buckets)-1], value)
	merge(a.Total, value)
	if a.Total.Count%minBucket != 0 {
		return result{}
	}
	if a.Total.Count >= maxWindow {
		drop(a, 1)
	}
	var first result
	for n, r := bestCut(a, delta); n > 0; n, r = bestCut(a, delta) {
		first = cmp.Or(first, r)
		drop(a, n)
	}
	return first
}

// compress merges the two oldest buckets of each size that has too many.
func compress(buckets []*monitorv1.Summary) []*monitorv1.Summary {
	for i := len(buckets) - 1 - bucketsPerSize; i >= 0; i -= bucketsPerSize {
		if buckets[i].Count != buckets[i+bucketsPerSize].Count {
			break
		}
		merge(buckets[i], buckets[i+1])
		buckets = slices.Delete(buckets, i+1, i+2)
	}
	return buckets
}

// bestCut returns the number of buckets before the most significant change of the mean, or 0 if there is none.
// ADWIN's bound assumes values in [0, 1], so its second term is scaled by the window's range.
func bestCut(a *monitorv1.Adwin, delta float64) (cut int, best result) {
	n, sigma := float64(a.Total.Count), deviation(a.Total)
	confidence := portable.Log(2 * portable.Log(n) / delta)
	var older, excess float64
	var high, low uint64
	significance := 1.0
	for i, b := range a.Buckets[:len(a.Buckets)-1] {
		older += float64(b.Count)
		excess += float64(float64(b.Count) * (b.Mean - a.Total.Mean))
		m := 1/older + 1/(n-older)
		bound := float64(sigma*math.Sqrt(2*m*confidence)) + float64(2.0/3*m*confidence*spread(a.Total))
		high, low = high+b.ClippedHigh, low+b.ClippedLow
		change, clipped := -excess*m, high
		if change < 0 {
			clipped = low
		}
		bound += clippingBias(clipped, uint64(older), a.Total)
		if math.Abs(change) > significance*bound {
			cut, best, significance = i+1, result{change, bound}, math.Abs(change)/bound
		}
	}
	return cut, best
}

func drop(a *monitorv1.Adwin, buckets int) {
	a.Buckets = slices.Delete(a.Buckets, 0, buckets)
	a.Total.Reset()
	for _, b := range a.Buckets {
		merge(a.Total, b)
	}
}

// merge adds the values of b to a.
func merge(a, b *monitorv1.Summary) {
	if a.Count == 0 {
		a.Min, a.Max = b.Min, b.Max
	}
	d, share := b.Mean-a.Mean, float64(b.Count)/float64(a.Count+b.Count)
	a.Squares += b.Squares + float64(d*d*share*float64(a.Count))
	a.Mean += float64(d * share)
	a.Count += b.Count
	a.Min, a.Max = min(a.Min, b.Min), max(a.Max, b.Max)
	a.ClippedHigh += b.ClippedHigh
	a.ClippedLow += b.ClippedLow
}

func summaryOf(x float64) *monitorv1.Summary {
	return &monitorv1.Summary{Count: 1, Mean: x, Min: x, Max: x}
}

func deviation(s *monitorv1.Summary) float64 {
	return math.Sqrt(s.GetSquares() / float64(max(1, s.GetCount())))
}

// spread is the range of the values, with a floor so that rounding errors in a constant series are not drift.
func spread(s *monitorv1.Summary) float64 { return max(s.Max-s.Min, 1e-9*math.Abs(s.Mean)) }
