package admission

import "time"

const (
	// The budget in bytes per second. While calls are served, work starts at contendedRate.
	minRate       = 8 << 20
	initialRate   = 64 << 20
	contendedRate = 16 << 20

	// maxSchedulerLatency is the Go scheduler's time slice: a longer wait is not explained by one busy goroutine.
	maxSchedulerLatency = 10 * time.Millisecond
	// maxL0Sublevels is a third of the depth at which the store stalls writes.
	maxL0Sublevels = 10
	// An fsync is slow if it takes fsyncFactor times as long as usual, plus fsyncJitter.
	fsyncFactor = 2
	fsyncJitter = time.Millisecond
	// Calls are slow if their tail latency is callFactor times the usual one, plus callJitter.
	callFactor = 2
	callJitter = 2 * time.Millisecond
)

// signal names a cause of overload.
type signal string

const (
	schedulerSignal signal = "scheduler"
	l0Signal        signal = "l0"
	fsyncSignal     signal = "fsync"
	callsSignal     signal = "calls"
)

// budget finds the rate of background work that the node can sustain.
type budget struct {
	rate                   float64 // bytes per second
	cpus                   int
	usualFsync, usualCalls time.Duration
}

// update adjusts the rate after an interval in which used bytes per second were granted. calls is the tail
// latency of calls, or 0.
func (b *budget) update(s Signals, calls time.Duration, used float64) (overloaded []signal) {
	if s.SchedulerLatency > maxSchedulerLatency {
		overloaded = append(overloaded, schedulerSignal)
	}
	if s.L0Sublevels >= maxL0Sublevels {
		overloaded = append(overloaded, l0Signal)
	}
	if b.observeFsync(s.FsyncLatency, used >= minRate/2) {
		overloaded = append(overloaded, fsyncSignal)
	}
	if b.observeCalls(calls, used >= minRate/2) {
		overloaded = append(overloaded, callsSignal)
	}
	// A budget far above what is used would take too long to halve.
	limit := max(2*used, initialRate)
	if calls > 0 { // half of the CPUs stay free, because feedback comes too late for the calls that it measures
		limit = min(max(2*used, contendedRate), float64(b.cpus)*cpuRate/2)
	}
	if len(overloaded) > 0 {
		b.rate = max(b.rate/2, minRate)
	} else {
		b.rate *= 1.25
	}
	b.rate = min(b.rate, limit)
	return overloaded
}

// observeCalls reports whether a tail latency is slow for this workload. The usual latency rises only while background
// work is absent or at its minimum, so that the delay which that work causes does not become the norm.
func (b *budget) observeCalls(latency time.Duration, busy bool) (slow bool) {
	if latency == 0 {
		return false
	}
	if b.usualCalls == 0 && !busy {
		b.usualCalls = latency
	}
	limit := callFactor*b.usualCalls + callJitter
	step := min(latency, limit) - b.usualCalls
	switch {
	case !busy:
		b.usualCalls += step / 8
	case step < 0 || b.rate == minRate:
		b.usualCalls += step / 64
	}
	return latency > limit
}

// observeFsync reports whether a latency is slow for this disk. The usual latency is learned quickly without background
// work, and over about a minute with it, so that a lasting change of disk or workload does not throttle forever.
func (b *budget) observeFsync(latency time.Duration, busy bool) (slow bool) {
	if latency == 0 {
		return false
	}
	if b.usualFsync == 0 {
		b.usualFsync = latency
	}
	limit := fsyncFactor*b.usualFsync + fsyncJitter
	step := min(latency, limit) - b.usualFsync // one stall must not become the norm
	if busy {
		b.usualFsync += step / 256
	} else {
		b.usualFsync += step / 4
	}
	return latency > limit
}
