package engine

import (
	"fmt"
	"sync"
)

// stallSeconds is how long a shard with pending work may go without a commit. Checks are counted instead of time, so
// a paused process does not report a stall when it resumes.
const stallSeconds = 10

// stalls tracks the commit progress of this node's shards.
type stalls struct {
	mu      sync.Mutex
	byShard map[uint64]progress
}

type progress struct {
	done uint64
	idle int // consecutive checks with pending work and no commit
}

// observe records one check and reports whether the shard has just become stalled.
func (s *stalls) observe(shard, done uint64, pending bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byShard == nil {
		s.byShard = map[uint64]progress{}
	}
	next := progress{done: done}
	if last := s.byShard[shard]; pending && last.done == done {
		next.idle = last.idle + 1
	}
	s.byShard[shard] = next
	return next.idle == stallSeconds
}

func (s *stalls) stalled(shard uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byShard[shard].idle >= stallSeconds
}

// CheckStalls must run every second.
func (e *Engine) CheckStalls() {
	for _, r := range e.All() {
		s := r.Status()
		queued, _ := r.Queued()
		// An elected replica that does not lead yet is waiting for the first entry of its term.
		pending := s.Unavailable() == "" && s.Term != 0 && (queued > 0 || s.Proposed > s.Applied || !s.Leading)
		done := s.Applied
		if s.Proposed <= s.Applied {
			done += r.Stats().Duplicates // they need no commit
		}
		if e.stalls.observe(r.Shard, done, pending) {
			e.Logger.Error("shard has stopped committing", "shard", r.Shard, "applied", s.Applied, "proposed", s.Proposed)
		}
	}
}

// Unavailable returns why this node's replica of a shard cannot serve, or "".
func (e *Engine) Unavailable(shard uint64) string {
	if e.stalls.stalled(shard) {
		return fmt.Sprintf("no commit for more than %d s with writes pending", stallSeconds)
	}
	return e.Get(shard).Status().Unavailable()
}
