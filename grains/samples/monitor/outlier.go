package monitor

import (
	"slices"

	"github.com/granary-dev/granary/grains"
	monitorv1 "github.com/granary-dev/granary/proto/granary/monitor/v1"
)

const (
	clipDeviations = 20
	maxOutlierRun  = 8  // a longer run is a new level
	firstValues    = 24 // fewer than any detector needs to report drift
	trimmed        = 2  // of the first values, at each end
)

// clip limits an outlier, which would raise the thresholds for as long as it stays in the window.
func clip(x float64, usual *monitorv1.Summary) float64 {
	if usual.Min == usual.Max { // no scale to judge by
		return x
	}
	margin := float64(clipDeviations * deviation(usual))
	low, high := min(usual.Min, usual.Mean-margin), max(usual.Max, usual.Mean+margin)
	return min(max(x, low), high)
}

func clipIsolated(s *monitorv1.Monitor, x float64) float64 {
	clipped := clip(x, s.Adwin.Total)
	if clipped == x || s.Outliers == maxOutlierRun || len(s.First) < firstValues {
		s.Outliers = 0
		return x
	}
	s.Outliers++
	return clipped
}

// summarize records which way x was clipped. A run counts once, because it may be the start of a new level.
func (v version) summarize(s *monitorv1.Monitor, x, clipped float64) *monitorv1.Summary {
	value := summaryOf(clipped)
	switch {
	case v == 1 || s.Outliers > 1:
	case x > clipped:
		value.ClippedHigh = 1
	case x < clipped:
		value.ClippedLow = 1
	}
	return value
}

// clippingBias bounds how far clipping has moved the mean of n values. The limits widen as rare values recur, so
// without this allowance a stationary series appears to drift towards them.
func clippingBias(clipped, n uint64, window *monitorv1.Summary) float64 {
	return float64(float64(clipped) / float64(n) * spread(window))
}

// calibrate collects the first values, and replays them clipped once there are enough to recognize an outlier.
func (v version) calibrate(t *grains.Turn, s *monitorv1.Monitor, x float64) {
	if len(s.First) == firstValues {
		return
	}
	if s.First = append(s.First, x); len(s.First) < firstValues {
		return
	}
	usual := &monitorv1.Summary{}
	for _, first := range slices.Sorted(slices.Values(s.First))[trimmed : firstValues-trimmed] {
		merge(usual, summaryOf(first))
	}
	drop(s.Adwin, len(s.Adwin.Buckets))
	s.PageHinkley.Reset()
	for _, first := range s.First {
		testMean(t, s, v.summarize(s, first, clip(first, usual)))
	}
}
