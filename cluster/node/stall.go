package node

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

// checkStalls runs every second.
func (n *Node) checkStalls() {
	for _, r := range n.runners() {
		s, failure := r.stands()
		r.mu.Lock()
		queued, duplicates := r.queued > 0, r.stats.Duplicates
		r.mu.Unlock()
		// An elected replica that does not lead yet is waiting for the first entry of its term.
		pending := failure == "" && s.term != 0 && (queued || s.proposed > s.applied || !s.leading)
		done := s.applied
		if s.proposed <= s.applied {
			done += duplicates // they need no commit
		}
		if n.stalls.observe(r.id, done, pending) {
			n.opts.Logger.Error("shard has stopped committing", "shard", r.id, "applied", s.applied, "proposed", s.proposed)
		}
	}
}

// unavailable returns why this node's replica of a shard cannot serve, or "".
func (n *Node) unavailable(shard uint64) string {
	if n.stalls.stalled(shard) {
		return fmt.Sprintf("no commit for more than %d s with writes pending", stallSeconds)
	}
	_, failure := n.runner(shard).stands()
	return failure
}
