package flow

import (
	"math"
	"time"

	"github.com/granary-dev/granary/internal/base/retry"
)

const (
	// Latencies are summarized every callInterval, and forgotten after callSilence without calls.
	callInterval = 250 * time.Millisecond
	callSilence  = time.Second

	// A gateway is overloaded if three quarters of its writes took lateCall in lateIntervals in a row. The backlog of
	// one stall drains sooner, and an unavailable shard delays fewer.
	lateCall      = 500 * time.Millisecond
	lateIntervals = 4
	// A surge must be found sooner, because its backlog would outlast the callers. In each of surgeIntervals in a row,
	// the wait rises by surgeRise and the backlog by half of the answers. After a stall, both fall.
	surgeRise      = 20 * time.Millisecond
	surgeIntervals = 2
	// It then keeps as many in flight as it answers in overloadWait, until it has refused none for overloadTime.
	overloadWait = 200 * time.Millisecond
	overloadTime = 2 * time.Second
	// minWrites always fit, so that a few callers of a slow handler are never refused.
	minWrites = 256
	// If callers give up sooner than that, these replace overloadWait and minWrites.
	shortWait   = 50 * time.Millisecond
	shortWrites = 64
	// A refusal costs CPU time too. While most calls are refused, their retry delay doubles in each interval.
	minRetryDelay, maxRetryDelay = 50 * time.Millisecond, time.Second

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

// calls measures the latency-sensitive calls of a gateway, and limits the writes among them.
type calls struct {
	since       time.Time // start of the interval
	all, writes latencies
	arrived     time.Time // of the last call
	inFlight    int       // writes
	late        int       // intervals in a row
	limit       int       // 0 without overload
	pressed     time.Time // last refusal or late interval
	// Of the interval's writes, refused got no ticket, and abandoned had lost their caller when they ended.
	refused, abandoned int
	timingOut          bool // callers have given up before lateCall during this overload
	retryDelay         time.Duration
	// wait and backlog are from the end of the last interval.
	wait    time.Duration
	backlog int
	rising  int // intervals in a row
}

// timeToAnswer estimates how long some writes take at the interval's rate.
func (s *calls) timeToAnswer(now time.Time, writes int) time.Duration {
	return now.Sub(s.since) / time.Duration(max(s.writes.count, 1)) * time.Duration(writes)
}

// detectSurge ends an interval, and reports whether writes keep arriving much faster than they are answered.
func (s *calls) detectSurge(now time.Time, wait time.Duration) bool {
	s.rising++
	if wait < s.wait+surgeRise || s.inFlight <= s.backlog+s.writes.count/2 {
		s.rising = 0
	}
	s.wait, s.backlog = max(wait, 0), s.inFlight
	return s.rising >= surgeIntervals && s.inFlight > minWrites && s.timeToAnswer(now, s.inFlight) >= lateCall
}

// adjustRetryDelay keeps refused callers away at least until the backlog fits the limit.
func (s *calls) adjustRetryDelay(now time.Time) {
	if s.refused > s.writes.count {
		s.retryDelay = retry.Next(s.retryDelay, 2*minRetryDelay, maxRetryDelay)
	} else {
		s.retryDelay /= 2
	}
	if s.limit > 0 {
		s.retryDelay = min(max(s.retryDelay, s.timeToAnswer(now, s.inFlight-s.limit)), maxRetryDelay)
	}
}

// adjustLimit ends an interval, given what a commit takes without queues.
func (s *calls) adjustLimit(now time.Time, commit time.Duration) {
	wait := s.writes.longest(s.writes.count*3/4) - commit
	wasted := wait >= shortWait && s.abandoned > s.writes.count/2
	switch {
	case wasted: // their retries add to the load, so the backlog grows quickly
		s.late += lateIntervals / 2
	case wait >= lateCall:
		s.late++
	default:
		s.late = 0
	}
	s.timingOut = s.timingOut || wasted && wait < lateCall
	target, least := overloadWait, minWrites
	if s.timingOut {
		target, least = shortWait, shortWrites
	}
	surge := s.detectSurge(now, wait)
	if surge || s.late >= lateIntervals {
		s.pressed = now
	}
	switch {
	case now.Sub(s.pressed) > overloadTime:
		s.limit, s.timingOut = 0, false
	case wait < target/2 && !surge: // if the limit is reached, its writes wait for a stalled shard
		s.limit += s.limit / 2
	default:
		perSecond := float64(s.writes.count) / now.Sub(s.since).Seconds()
		s.limit = max(least, int(perSecond*(target+commit).Seconds()))
	}
}

// AdmitWrite is [Controller.Call] for a small publish. It returns a ticket for [Controller.Done], or nil if the gateway
// is overloaded. Unlike a replica's queue, this covers waits for lookups and for the CPU.
func (c *Controller) AdmitWrite(now time.Time) *Ticket {
	c.Call(now)
	c.mu.Lock()
	defer c.mu.Unlock()
	s := &c.calls
	if c.shed(now) {
		return nil
	}
	s.inFlight++
	return &Ticket{Parts: 1, state: calling, since: now}
}

// Shed refuses a write for which [Controller.AdmitWrite] has no place now, and reports whether it did. During an
// overload, it also refuses one that would miss its deadline, which may be zero.
func (c *Controller) Shed(now, deadline time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.calls.limit > 0 && !deadline.IsZero() && deadline.Sub(now) < 2*min(c.calls.wait, overloadWait) {
		c.Refused.Add(1)
		return true
	}
	return c.shed(now)
}

func (c *Controller) shed(now time.Time) bool {
	s := &c.calls
	if s.limit == 0 || s.inFlight < s.limit {
		return false
	}
	s.pressed = now
	s.refused++
	c.Refused.Add(1)
	return true
}

// RetryDelay returns how long a caller that [Controller.AdmitWrite] has refused should wait.
func (c *Controller) RetryDelay() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return max(minRetryDelay, c.calls.retryDelay)
}

// Hold makes an unfinished ticket wait for one more [Controller.Done].
func (t *Ticket) Hold() { t.done.Add(-1) }

// Abandon records that the caller of a write has given up.
func (t *Ticket) Abandon() { t.abandoned.Store(true) }

func (s *calls) finish(now time.Time, t *Ticket) {
	t.state = finished
	s.inFlight--
	s.writes.add(now.Sub(t.since))
	if t.abandoned.Load() {
		s.abandoned++
	}
}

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
	case s.inFlight == 0 && now.Sub(s.arrived) >= callSilence:
		report.CallLatency = 0
	case s.all.count > 0:
		report.CallLatency = s.all.tail()
	}
	s.adjustLimit(now, c.commit)
	s.adjustRetryDelay(now)
	s.since, s.all, s.writes, s.refused, s.abandoned = now, latencies{}, latencies{}, 0, 0
}

// CallLatency returns the recent tail latency of calls at the slowest gateway, or 0 if none serves calls.
func (c *Controller) CallLatency() time.Duration { return time.Duration(c.callLatency.Load()) }
