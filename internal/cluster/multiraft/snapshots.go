package multiraft

import (
	"slices"

	"go.etcd.io/raft/v3/tracker"

	"github.com/granary-dev/granary/cluster/replication"
)

// snapshotTicks is the pause between two snapshot requests, unless the first one succeeds sooner.
const snapshotTicks = 3

// snapshotQueue releases the groups' requests for Raft snapshots one at a time. A node sends only one snapshot at once,
// and Raft repeats a refused request only after a heartbeat, so concurrent requests would yield one per heartbeat.
// The queue never waits for a reply, so a stalled shard cannot block it.
type snapshotQueue struct {
	waiting []replication.Event
	due     int // tick at which the next request is released
}

// paceSnapshots moves snapshot requests from events to the queue, and appends one that is due and still needed.
func (s *Scheduler) paceSnapshots(events []replication.Event) []replication.Event {
	q := &s.snapshots
	events = slices.DeleteFunc(events, func(e replication.Event) bool {
		_, wanted := e.Input.(replication.ImageWanted)
		if wanted {
			q.waiting = append(q.waiting, e)
		}
		return wanted
	})
	for len(q.waiting) > 0 && s.ticks >= q.due {
		e := q.waiting[0]
		q.waiting = q.waiting[1:]
		st, _ := s.host.Status(e.Shard)
		if st.Progress[e.Input.(replication.ImageWanted).Replica].State == tracker.StateSnapshot {
			events, q.due = append(events, e), s.ticks+snapshotTicks
		}
	}
	return events
}

func (s *Scheduler) snapshotSent(in SnapshotSent) {
	s.host.ImageSent(in.Shard, in.Replica, in.OK)
	if in.OK {
		s.snapshots.due = s.ticks
	}
}
