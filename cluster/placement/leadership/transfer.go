package leadership

import (
	"sync/atomic"
	"time"

	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/cluster/replication/replica"
)

const (
	// PollInterval is how often a driver calls [Transfer.Step].
	PollInterval    = 2 * time.Millisecond
	drainTimeout    = time.Second
	electionTimeout = 1500 * time.Millisecond
	retryInterval   = 50 * time.Millisecond
)

// Transfer moves one leadership without failing requests. It pauses the replica so that requests wait in the router,
// lets the entries in flight commit, and only then asks Raft, which drops proposals during a transfer.
type Transfer struct {
	move              Move
	local             *replica.Replica // nil for the meta group, whose commands are retried
	draining          bool
	deadline, retryAt time.Time
	requested         atomic.Bool // cleared by the scheduler if Raft declines
}

// Begin starts a transfer. It returns nil if the replica is already in one.
func Begin(now time.Time, move Move, local *replica.Replica) *Transfer {
	if local != nil && !local.Pause() {
		return nil
	}
	return &Transfer{move: move, local: local, draining: true, deadline: now.Add(drainTimeout)}
}

// Step takes whether another node leads by now, and returns inputs for the multiraft scheduler.
func (t *Transfer) Step(now time.Time, moved bool) (raft []any, finished bool) {
	if t.draining && (t.local == nil || t.local.Status().Drained || now.After(t.deadline)) {
		t.draining, t.deadline = false, now.Add(electionTimeout)
	}
	if moved || now.After(t.deadline) {
		t.End()
		return nil, true
	}
	if t.draining || now.Before(t.retryAt) || t.requested.Swap(true) {
		return nil, false
	}
	t.retryAt = now.Add(retryInterval)
	done := func(err error) { t.requested.Store(err == nil) }
	return []any{multiraft.Transfer{Shard: t.move.Shard, To: t.move.To, Done: done}}, false
}

// End resumes the replica. A driver calls it only to cancel an unfinished transfer.
func (t *Transfer) End() {
	if t.local != nil {
		t.local.Resume()
	}
}
