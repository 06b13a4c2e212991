package multiraft

import (
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/replication"
	"github.com/granary-dev/granary/persistence"
)

// Inputs of [Scheduler.Step].
type (
	// Tick advances the clock of every group by [TickInterval]. Late is how long ago it was due.
	Tick struct{ Late time.Duration }
	// Message is a Raft message from a peer.
	Message struct {
		Shard uint64
		M     *raftpb.Message
	}
	// Unreachable reports that messages to a node may have been lost.
	Unreachable struct{ Node uint64 }
	// Refused reports that a node refuses connections and has none open, so its process has ended.
	Refused struct{ Node uint64 }
	// Propose appends entries and, if Confirm is set, asks a quorum to confirm the leadership.
	Propose struct {
		Shard   uint64
		Entries []actors.Proposal
		Confirm uint64
	}
	// Appended reports that the last [Effects.Append] is durable.
	Appended struct{}
	// Resume reports that a replica's [Backlog] has shrunk.
	Resume struct{ Shard uint64 }
	// Restart announces a new state machine. The reply is replication.Restarted.
	Restart struct{ Shard uint64 }
	// Transfer starts a leadership transfer. Done receives nil if Raft attempts it.
	Transfer struct {
		Shard, To uint64
		Done      func(error)
	}
	// Open starts a group. With Campaign it calls an election at once.
	Open struct {
		Shard, Replica, Applied uint64
		Log                     *persistence.Log
		Campaign                bool
	}
	// Withdraw stops the group of a failed replica. A leader first tries to transfer its leadership.
	Withdraw struct{ Shard uint64 }
	// Close stops a group at once. The reply is [Closed].
	Close struct{ Shard uint64 }
	// Snapshot offers a received Raft snapshot. Done receives nil if it was installed or is not needed. The caller
	// then releases Data.
	Snapshot struct {
		Shard, Replica, Index, Term uint64
		Data                        *persistence.Incoming
		Done                        func(error)
	}
	// Installed is the reply to [Install]. On success it follows an [Open].
	Installed struct {
		Install
		Err error
	}
	// SnapshotSent is the reply to replication.ImageWanted.
	SnapshotSent struct {
		Shard, Replica uint64
		OK             bool
	}
	// Refresh requests a current [View].
	Refresh struct{}
)

// Events for a replica, in addition to those of package replication.
type (
	// Addressed reports a message for a replica of this node that is not open.
	Addressed struct{ Replica uint64 }
	// Closed reports that the group has no write in flight, so its keys may be deleted.
	Closed struct{}
	// Install is like Closed, and asks the replica to install a snapshot while keeping its term and vote.
	Install struct {
		Snapshot
		HardTerm, HardVote uint64
	}
)

// Effects are the result of [Scheduler.Flush].
type Effects struct {
	// View, if set, replaces the previous one. Publish it before delivering the events.
	View           *View
	LeadersChanged bool
	Messages       []replication.Message
	Events         []replication.Event
	// Replaced has the silent nodes that have just lost an election. Requests should stop waiting for them.
	Replaced []uint64
	// Append, if set, must be committed and then reported with [Appended].
	Append *replication.Append
}
