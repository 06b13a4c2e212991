package admission

import "time"

const (
	// The budget in bytes per second. Only [Controller.SetCeiling] gives it an upper limit.
	minRate     = 8 << 20
	initialRate = 64 << 20

	// maxSchedulerLatency is the Go scheduler's time slice: a longer wait is not explained by one busy goroutine.
	maxSchedulerLatency = 10 * time.Millisecond
	// maxL0Sublevels is a third of the depth at which the store stalls writes.
	maxL0Sublevels = 10
	// An fsync is slow if it takes fsyncFactor times as long as usual, plus fsyncJitter.
	fsyncFactor = 2
	fsyncJitter = time.Millisecond
)

// signal names a cause of overload.
type signal string

const (
	schedulerSignal signal = "scheduler"
	l0Signal        signal = "l0"
	fsyncSignal     signal = "fsync"
)

// budget finds the rate of background work that the node can sustain.
type budget struct {
	rate       float64 // bytes per second
	usualFsync time.Duration
}

// update adjusts the rate after an interval in which used bytes per second were granted.
func (b *budget) update(s Signals, used float64) (overloaded []signal) {
	if s.SchedulerLatency > maxSchedulerLatency {
		overloaded = append(overloaded, schedulerSignal)
	}
	if s.L0Sublevels >= maxL0Sublevels {
		overloaded = append(overloaded, l0Signal)
	}
	if b.observeFsync(s.FsyncLatency, used >= minRate/2) {
		overloaded = append(overloaded, fsyncSignal)
	}
	if len(overloaded) > 0 {
		b.rate = max(b.rate/2, minRate)
	} else {
		// A budget far above what is used would take too long to halve.
		b.rate = min(b.rate*1.25, max(2*used, initialRate))
	}
	return overloaded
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
