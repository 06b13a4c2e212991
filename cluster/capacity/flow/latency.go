package flow

import (
	"math"
	"time"
)

const (
	// Calls are summarized every callInterval. Their latency is forgotten after callSilence without any.
	callInterval = 250 * time.Millisecond
	callSilence  = time.Second

	bucketsPerOctave = 4
)

// latencies is a histogram from 1 µs to 16 s.
type latencies struct {
	count   int
	buckets [24 * bucketsPerOctave]int
}

func (l *latencies) add(d time.Duration) {
	bucket := int(bucketsPerOctave * math.Log2(float64(max(1, d.Microseconds()))))
	l.buckets[min(bucket, len(l.buckets)-1)]++
	l.count++
}

// longest returns a lower bound of the longest latency after skipping some, or 0 if none is left.
func (l *latencies) longest(skip int) time.Duration {
	for i := len(l.buckets) - 1; i >= 0; i-- {
		skip -= l.buckets[i]
		if skip < 0 {
			return time.Duration(math.Exp2(float64(i)/bucketsPerOctave)) * time.Microsecond
		}
	}
	return 0
}

// tail returns the 99th percentile. It skips one outlier even among few calls.
func (l *latencies) tail() time.Duration { return l.longest(min(1+l.count/100, l.count/2)) }

// Answered records the latency of a [Controller.Call].
func (c *Controller) Answered(now time.Time, latency time.Duration) {
	c.mu.Lock()
	c.answerAndUnlock(now, latency)
}

func (c *Controller) answerAndUnlock(now time.Time, latency time.Duration) {
	c.calls.all.add(latency)
	if now.Sub(c.calls.since) < callInterval {
		c.mu.Unlock()
		return
	}
	c.endInterval(now)
	c.announceAndUnlock(now)
}

func (c *Controller) endInterval(now time.Time) {
	s, report := &c.calls, &c.conditions.local
	switch {
	case s.usual.backlog+s.heavy.backlog == 0 && now.Sub(s.arrived) >= callSilence:
		report.CallLatency = 0
	case s.all.count > 0:
		report.CallLatency = s.all.tail()
	}
	s.since, s.all = now, latencies{}
}

// CallLatency returns the recent tail latency of calls at the slowest gateway, or 0 if none serves calls.
func (c *Controller) CallLatency() time.Duration { return time.Duration(c.callLatency.Load()) }
