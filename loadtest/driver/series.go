package driver

import (
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// longest is the highest latency that is recorded exactly; higher ones count as this.
const longest = time.Hour

// percentiles are the points of a latency curve.
var percentiles = []float64{0, 10, 25, 50, 65, 75, 85, 90, 95, 97.5, 99, 99.5, 99.75, 99.9, 99.95, 99.99, 99.999, 100}

// series records the completed operations of one type. Histograms hold microseconds.
type series struct {
	completed uint64
	measured  *hdrhistogram.Histogram // after the warm-up
	recent    *hdrhistogram.Histogram // in the current interval
	previous  *hdrhistogram.Histogram // in the interval before
	last      time.Time
}

func newHistogram() *hdrhistogram.Histogram { return hdrhistogram.New(1, longest.Microseconds(), 3) }

func newSeries() series {
	return series{measured: newHistogram(), recent: newHistogram(), previous: newHistogram()}
}

func record(h *hdrhistogram.Histogram, latency time.Duration, n int) {
	_ = h.RecordValues(min(max(latency, 0), longest).Microseconds(), int64(n)) // in range, so it cannot fail
}

// add records n operations that completed now. Measurement starts at from.
func (s *series) add(from time.Time, latency time.Duration, n int) {
	s.completed += uint64(n)
	s.last = time.Now()
	record(s.recent, latency, n)
	if !s.last.Before(from) {
		record(s.measured, latency, n)
	}
}

// flush ends the current interval.
func (s *series) flush(seconds float64) (rate float64, latency Latency) {
	if n := s.recent.TotalCount(); n > 0 && seconds > 0 {
		rate, latency = float64(n)/seconds, latencyOf(s.recent)
	}
	s.recent, s.previous = s.previous, s.recent
	s.recent.Reset()
	return rate, latency
}

// reopen undoes the last flush.
func (s *series) reopen() { s.recent.Merge(s.previous) }

// summary describes the time from the start of measurement to the last completion, or to until if that is later.
func (s *series) summary(from, until time.Time) (seconds, rate float64, latency Latency, curve []Percentile) {
	if !s.last.After(from) {
		return 0, 0, Latency{}, nil
	}
	for _, p := range percentiles {
		curve = append(curve, Percentile{p, millis(max(s.measured.ValueAtPercentile(p), s.measured.Min()))})
	}
	seconds = max(s.last.Sub(from), until.Sub(from)).Seconds()
	return seconds, float64(s.measured.TotalCount()) / seconds, latencyOf(s.measured), curve
}

// latencyOf sums up a histogram of microseconds.
func latencyOf(h *hdrhistogram.Histogram) Latency {
	at := func(percentile float64) float64 { return millis(h.ValueAtPercentile(percentile)) }
	return Latency{
		P50: at(50), P90: at(90), P99: at(99), P999: at(99.9), Max: millis(h.Max()), Mean: h.Mean() / 1000,
	}
}

func millis(micros int64) float64 { return float64(micros) / 1000 }
