// Package placement decides where the replicas of a cluster's shards are.
//
// Here live the machine of the meta group ([Machine]: commands in, table out), the [Table] of nodes and shards that every
// node reads, the next legal step of a shard's leader towards what the table wishes ([Next]), the planner that makes the
// wishes ([Plan]), the birth of a cluster from empty folders ([Birth]), and the sentence that tells an operator how it is
// ([Status]). Here never live clocks, goroutines, randomness or the network: time, liveness and what leaders report come in
// as values.
//
// Invariant: the committed configuration of a group is the truth and the table only a wish. Nothing here is ever needed to
// be true for the data to be safe; what is wrong here costs time, never an event.
//
// # The journal of the meta group
//
// An entry of the meta group holds one or more commands of proto/granary/meta/v1, see [AppendEntry] for its bytes. Commands
// are judged when they are applied, by the state they meet there: all replicas come to the same outcome, and who asked is
// told it then. There is no speculation, so a machine that loses its leadership has nothing to throw away but questions.
package placement

import (
	"fmt"

	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

// MetaShard is the id of the meta group among the shards of a node. Shards are 1 to n.
const MetaShard uint64 = 1 << 63

// maxID bounds node ids and serials: a replica's id holds one of each.
const maxID = 1<<32 - 1

// Replica is the wish that a node holds a replica of a shard.
type Replica struct {
	Node, Serial uint64
	// Voter, or else learner.
	Voter bool
}

// ID of the replica in its Raft group.
func (r Replica) ID() uint64 { return r.Node | r.Serial<<32 }

// NodeOf is the node of a replica's id, SerialOf its serial.
func NodeOf(replica uint64) uint64 { return replica & maxID }

// SerialOf a replica's id.
func SerialOf(replica uint64) uint64 { return replica >> 32 }

// String is the replica as "node.serial", and "+" behind a learner.
func (r Replica) String() string {
	if r.Voter {
		return fmt.Sprintf("%d.%d", r.Node, r.Serial)
	}
	return fmt.Sprintf("%d.%d+", r.Node, r.Serial)
}

// Node is what the meta group knows of a node. It is immutable.
type Node struct {
	ID uint64
	// Store id of its data folder.
	Store StoreID
	// Name from its configuration. Peer, Client and Gossip are addresses, Zone what it fails with.
	Name, Peer, Client, Gossip, Zone string
	// Version of Granary, and GOARCH, that it started last with.
	Version, GOARCH string
	Status          metav1.Status
	// Drain is how far a member is on its way out.
	Drain metav1.Drain
	// ReplacedBy is the node that took its place, or 0.
	ReplacedBy uint64
	// Epoch and Nonce of its last boot; 0 before the first.
	Epoch, Nonce uint64
	// Joined and Left are Unix microseconds; Left is 0 for a member.
	Joined, Left int64
	// Cordoned nodes lead only the groups that no other voter can lead.
	Cordoned bool
}

// Member tells whether the node belongs to the cluster.
func (n *Node) Member() bool { return n.Status == metav1.Status_STATUS_MEMBER }

// Draining tells whether it is given nothing new, and what it holds is to move to others.
func (n *Node) Draining() bool { return n.Drain != metav1.Drain_DRAIN_UNSPECIFIED }

// Label is what people call the node.
func (n *Node) Label() string { return fmt.Sprintf("%s (node %d)", n.Name, n.ID) }

// StoreID names a data folder. It is drawn when the folder is made.
type StoreID [16]byte

// String is the id in hexadecimal digits.
func (s StoreID) String() string { return fmt.Sprintf("%x", s[:]) }

// Less orders store ids.
func (s StoreID) Less(o StoreID) bool { return string(s[:]) < string(o[:]) }

// Shard is what the meta group wishes for a shard. It is immutable.
type Shard struct {
	ID uint64
	// FirstHash that it owns, up to that of the next shard; 0 for the meta group.
	FirstHash uint64
	Lineage   uint64
	// Version of the wish.
	Version uint64
	// Replicas that are wished, by node.
	Replicas []Replica
	// Preferred is the node that should lead; 0: any.
	Preferred uint64
	// NextSerial is above all that were ever wished.
	NextSerial uint64
	// HeldUntil is when its replicas may be moved without need again, in Unix microseconds: somebody placed them by hand.
	HeldUntil int64
	// Gives is the shard that is to get its hashes from GivesFrom on; 0: it is not being split.
	Gives, GivesFrom uint64
	// Parent is the shard that it was split off from, at SplitIndex of both journals; 0: it was there from the beginning.
	Parent, SplitIndex uint64
	// SplitSerial is above the serials of all replicas that were there at that split.
	SplitSerial uint64
}

// Replica returns the wished replica of a node.
func (s *Shard) Replica(node uint64) (Replica, bool) {
	for _, r := range s.Replicas {
		if r.Node == node {
			return r, true
		}
	}
	return Replica{}, false
}

// Voters is the number of wished voters.
func (s *Shard) Voters() int {
	n := 0
	for _, r := range s.Replicas {
		if r.Voter {
			n++
		}
	}
	return n
}

// Name of a shard for people.
func (s *Shard) Name() string { return shardName(s.ID) }

func shardName(id uint64) string {
	if id == MetaShard {
		return "the meta group"
	}
	return fmt.Sprintf("shard %d", id)
}
