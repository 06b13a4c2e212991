package monitor

import (
	"cmp"

	monitorv1 "github.com/granary-dev/granary/proto/granary/monitor/v1"
)

const (
	warmUp = 30
	decay  = 0.9999
)

// pageHinkley accumulates the deviations from the running mean and restarts when they exceed the threshold.
// The default threshold includes the window's range so that a few rare values, such as errors, are not drift.
func pageHinkley(p *monitorv1.PageHinkley, x float64, window *monitorv1.Summary, c *monitorv1.Configure) result {
	sigma := deviation(window)
	delta := cmp.Or(c.GetPageHinkleyDelta(), float64(0.25*sigma))
	threshold := cmp.Or(c.GetPageHinkleyThreshold(), float64(32*sigma)+float64(6*spread(window)))

	p.Count++
	p.Mean += (x - p.Mean) / float64(p.Count)
	p.Increase = max(0, float64(decay*p.Increase)+x-p.Mean-delta-clippingBias(window.ClippedHigh, window.Count, window))
	p.Decrease = max(0, float64(decay*p.Decrease)+p.Mean-x-delta-clippingBias(window.ClippedLow, window.Count, window))
	if p.Count < warmUp {
		return result{}
	}
	r := result{p.Increase, threshold}
	if p.Decrease > p.Increase && !c.GetPageHinkleyIncreaseOnly() {
		r.statistic = -p.Decrease
	}
	if r.drifted() {
		p.Reset()
	}
	return r
}
