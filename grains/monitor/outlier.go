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

// calibrate collects the first values, and replays them clipped once there are enough to recognize an outlier.
func calibrate(t *grains.Turn, s *monitorv1.Monitor, x float64) {
	if len(s.First) == firstValues {
		return
	}
	if s.First = append(s.First, x); len(s.First) < firstValues {
		return
	}
	usual := &monitorv1.Summary{}
	for _, v := range slices.Sorted(slices.Values(s.First))[trimmed : firstValues-trimmed] {
		merge(usual, &monitorv1.Summary{Count: 1, Mean: v, Min: v, Max: v})
	}
	drop(s.Adwin, len(s.Adwin.Buckets))
	s.PageHinkley.Reset()
	for _, v := range s.First {
		testMean(t, s, clip(v, usual))
	}
}
