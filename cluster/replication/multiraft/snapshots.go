package multiraft

import (
	"slices"

	"go.etcd.io/raft/v3/tracker"

	"github.com/granary-dev/granary/cluster/replication"
)

// snapshotTicks is how long requests wait for another group's snapshot.
const snapshotTicks = 3

// snapshotQueue lets small Raft snapshots follow each other directly. A node sends one at a time, and Raft repeats a
// refused request only after a heartbeat, so concurrent requests would yield one snapshot per heartbeat.
//
// If a snapshot is slow or fails, all requests are released and compete for the transport. They therefore neither grow
// stale nor wait for a stalled shard or an unavailable node.
type snapshotQueue struct {
	waiting  []replication.Event
	sending  bool
	deadline int // tick
}

// paceSnapshots moves snapshot requests from events to the queue, and appends those that are due and still needed.
func (s *Scheduler) paceSnapshots(events []replication.Event) []replication.Event {
	q := &s.snapshots
	events = slices.DeleteFunc(events, func(e replication.Event) bool {
		_, wanted := e.Input.(replication.ImageWanted)
		if wanted {
			q.waiting = append(q.waiting, e)
		}
		return wanted
	})
	overdue := q.sending && s.ticks >= q.deadline
	for len(q.waiting) > 0 && (overdue || !q.sending) {
		e := q.waiting[0]
		q.waiting = q.waiting[1:]
		st, _ := s.host.Status(e.Shard)
		if st.Progress[e.Input.(replication.ImageWanted).Replica].State == tracker.StateSnapshot {
			events, q.sending, q.deadline = append(events, e), true, s.ticks+snapshotTicks
		}
	}
	if overdue {
		q.sending = false
	}
	return events
}

func (s *Scheduler) snapshotSent(in SnapshotSent) {
	s.host.ImageSent(in.Shard, in.Replica, in.OK)
	if in.OK {
		s.snapshots.sending = false
	} else {
		s.snapshots.deadline = s.ticks
	}
}
