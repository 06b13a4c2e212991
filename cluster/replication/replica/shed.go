package replica

// Times are in microseconds.
const (
	// A run is late if a call waited for lateWait, which is longer than flow control lets bulk work wait.
	lateWait = 500_000
	// A queue is overloaded after lateRuns late runs in a row that span overloadTime. One stall makes only one late.
	lateRuns     = 3
	overloadTime = 2_000_000
	// targetWait is how long accepted calls wait during overload.
	targetWait = 50_000
	// minCalls always fit, so that a few callers of a slow handler are never refused.
	minCalls = 16
)

// shedder bounds an overloaded queue to the calls that the replica serves in targetWait. A slow disk or network does
// not delay this queue, because turns run ahead of their commit.
type shedder struct {
	queued, served int   // calls in the queue and in the previous run
	since          int64 // when the oldest of them arrived
	late           int
	lateSince      int64
	limit          int   // 0 without overload
	pressed        int64 // time of the last slow run or refusal
}

// admit counts a call into the queue, unless that is overloaded.
func (s *shedder) admit(now int64) bool {
	if s.expire(now); s.limit > 0 && s.queued >= s.limit {
		s.pressed = now
		return false
	}
	if s.queued++; s.queued == 1 {
		s.since = now
	}
	return true
}

// run records that the replica has taken its queue.
func (s *shedder) run(now int64) {
	if s.queued == 0 {
		return
	}
	wait, served := now-s.since, s.served
	s.served, s.queued = s.queued, 0
	if wait < lateWait {
		s.late = 0
	} else if s.late++; s.late == 1 {
		s.lateSince = now
	}
	switch overloaded := s.limit > 0 || s.late >= lateRuns && now-s.lateSince >= overloadTime; {
	case overloaded && wait > targetWait:
		s.limit, s.pressed = max(minCalls, int(int64(served)*targetWait/wait)), now
	case overloaded:
		s.limit = min(s.limit+s.limit/16, MaxQueued)
	}
}

func (s *shedder) expire(now int64) {
	if idle := now - s.pressed; max(idle, -idle) > overloadTime { // the clock may have been set back
		s.limit = 0
	}
}
