// Package overview is what a node knows of its cluster at one moment, as plain data, and what follows from it: whether the
// cluster is healthy, and which shards have too few replicas.
//
// Here lives arithmetic on values. Here never live calls, clocks, or how any of it came to be known.
//
// Invariant: the same view gives the same sentence, and a cluster is called healthy only if nothing in the view speaks
// against it.
package overview

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/cespare/xxhash/v2"

	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// View of a cluster.
type View struct {
	// ID of the cluster; 0 where it has none yet. Name is what it is called.
	ID   uint64
	Name string
	// Self is the node whose view it is.
	Self uint64
	// ReplicationFactor is how many replicas a shard should have when there are as many nodes.
	ReplicationFactor int
	// Nodes that are members, in the order of their ids; at least Self.
	Nodes []Node
	// Shards, all of them, in the order of their ids.
	Shards []Shard
	// ClusterVersion that every member supports.
	ClusterVersion uint32
	// PendingUpgrade lists what this node supports and the cluster has not activated; empty if nothing.
	PendingUpgrade string
	// UpgradeHeld is set while new versions wait for granary upgrade finalize.
	UpgradeHeld bool
	// LeaderZones are the preferred zones for leaders; empty if there is no preference.
	LeaderZones []string
	// MetaReplicas are those of the meta group; empty if they are not known.
	MetaReplicas []Replica
	// LastBackup is the time of the last recorded backup, or zero.
	LastBackup time.Time
}

// NodeStatus is whether a node can be reached.
type NodeStatus int

// Status of a node.
const (
	// Up: it answers.
	Up NodeStatus = iota + 1
	// Suspect: it has not answered for a moment.
	Suspect
	// Down: it does not answer, or has left.
	Down
)

// Node of a cluster.
type Node struct {
	ID   uint64
	Name string
	// API, Peer and Gossip are the HOST:PORT by which it is reached; the last two are empty if it takes nobody in.
	API, Peer, Gossip string
	Zone              string
	// Version of Granary, and GoArch.
	Version, GoArch string
	Status          NodeStatus
	// Since the status was first seen.
	Since time.Time
	// Epoch counts its starts; 0 where that is not known.
	Epoch uint64
	// Ails is why it should lead nothing for now, as it says; empty if it may.
	Ails string
	// BadLinks names the links that keep the node from leading, if there are any.
	BadLinks string
	// Slow is set if the node is much slower than its peers, or its disk has stalled.
	Slow bool
	// Load; nil where it is not known.
	Load *Load
	// Tuning is nil where it is off or Load is not known. It must not be modified.
	Tuning *granaryv1.NodeTuning
	// Drain is how far it is on its way out.
	Drain DrainState
	// Cordoned nodes lead only the shards that no other node can lead.
	Cordoned bool
}

// DrainState is how far a node is on its way out of the cluster.
type DrainState int

// States of a drain.
const (
	Stays    DrainState = iota
	Draining            // what it holds moves to others
	Drained             // it holds nothing any more and is about to leave
	Left                // it is no member any more
)

// Drain of a node.
type Drain struct {
	Node  uint64
	Name  string
	State DrainState
	// Replicas and Leaders that it still has.
	Replicas, Leaders int
	// Changed tells that something was begun or taken back.
	Changed bool
}

// Moved is a replica that is to move because somebody asked for it.
type Moved struct {
	Shard, From, To uint64
	// Version of the shard's placement, and until when it stays so without need.
	Version   uint64
	HeldUntil time.Time
}

// Plan is what is decided about where replicas and leaders should be.
type Plan struct {
	// Next is what would be changed now, Recent what was changed last, the newest first.
	Next, Recent []PlannedChange
	// Waits is what is not done for now, or left as it is, each in a sentence.
	Waits []string
	// Pending are the unfinished operations.
	Pending []Operation
}

// Operation is the unfinished drain or cordon of a node, or the unfinished move or split of a shard.
type Operation struct {
	Node, Shard uint64
	// Why says what it waits for.
	Why string
}

// PlannedChange is one change of where replicas or leaders should be, or of the members.
type PlannedChange struct {
	Why   string
	Shard uint64    // 0: a node, or the meta group
	At    time.Time // zero: not yet
}

// Role of a replica.
type Role int

// Roles of replicas.
const (
	Voter Role = iota + 1
	Learner
)

// Shard with its replicas.
type Shard struct {
	ID uint64
	// First and Last hash that it owns.
	First, Last uint64
	// Version counts the changes of its placement.
	Version uint64
	// Leader is the node that leads it, in Term; 0: none that is known.
	Leader, Term uint64
	// Applied is the index up to which its leader has applied the journal.
	Applied uint64
	// Replicas in the order of their nodes.
	Replicas []Replica
	// Unreported: no leader has told of the replicas lately, and they are where they should be only as far as is known.
	Unreported bool
	// Quorums are sets of replica ids of which each needs its majority, while the voters change; nil: the voters are the one.
	Quorums [][]uint64
	// Wish is where they should be, in the order of the nodes; empty if that is where they are.
	Wish []Wished
	// WishedLeader is the node that should lead; 0: whichever does.
	WishedLeader uint64
	// Moves that are under way.
	Moves []Move
	// Unavailable tells why it answers nothing; empty if it does.
	Unavailable string
	// Load of its leader; nil where that is not known.
	Load *ShardLoad
}

// Replica of a shard.
type Replica struct {
	Node, ID uint64
	Role     Role
	// Match is the last entry that it is known to have on disk; 0 where only the leader knows. Lag is how many entries it is
	// behind.
	Match, Lag uint64
	// Waits is set if it cannot help to commit yet: it does not answer its leader, or needs a Raft snapshot.
	Waits bool
	// LastHeard is when the leader last heard of it; zero for the leader itself, and where it is not known.
	LastHeard time.Time
}

// Wished is a replica as it should be.
type Wished struct {
	Node uint64
	Role Role
}

// Move is a replica on its way to a node.
type Move struct {
	Node uint64
	// What is done at the moment, in a few words.
	What string
	// BytesDone of BytesTotal, which is an estimate; 0 where nothing is copied.
	BytesDone, BytesTotal uint64
}

// Leader is what clients are told of a shard.
type Leader struct {
	Shard, First, Last uint64
	// Node that leads it, in Term, and the HOST:PORT of its API; 0 and empty: none that is known.
	Node, Term uint64
	API        string
}

// Version of a table of leaders: equal for equal tables, whoever made them.
func Version(table []Leader) string {
	d := xxhash.New()
	var b []byte
	for _, l := range table {
		b = b[:0]
		for _, n := range []uint64{l.Shard, l.First, l.Last, l.Node, l.Term, uint64(len(l.API))} {
			b = binary.LittleEndian.AppendUint64(b, n)
		}
		_, _ = d.Write(append(b, l.API...)) // it never fails
	}
	return fmt.Sprintf("%016x", d.Sum64())
}

// Leaders is the table of leaders of a view.
func (v *View) Leaders() []Leader {
	api := map[uint64]string{}
	for _, n := range v.Nodes {
		api[n.ID] = n.API
	}
	table := make([]Leader, len(v.Shards))
	for i, s := range v.Shards {
		table[i] = Leader{Shard: s.ID, First: s.First, Last: s.Last, Node: s.Leader, Term: s.Term, API: api[s.Leader]}
	}
	return table
}
