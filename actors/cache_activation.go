package actors

import (
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/runtime/undo"
	"github.com/granary-dev/granary/persistence"
)

// activation is a grain in memory: its state as of its last record, committed or not, and where its records are. It has
// an actor; only its shard posts to it.
type activation struct {
	actor    *grainActor
	kind     *grains.Definition // nil: only the head is known (an event for a kind that is not there)
	name     grains.Ref
	keyBytes []byte
	hash     uint64 // of the name; 0: see identity
	state    proto.Message
	fault    error     // why there is no state
	undo     *undo.Log // nil unless the grain has had a rejection recently
	memory   memory

	seq, last uint64 // of the last record, and the index of its entry
	back      uint64 // its back pointer
	deleted   uint64 // index of the entry that deleted the previous grain of this name, if this leader did
	ordinal   uint32
	placed    bool // ordinal is known
	time      int64
	logic     uint32 // version that made the state
	loaded    Load
	snapshot  persistence.SnapshotPointer
	since     int    // records since the snapshot
	logged    volume // those of them that this activation has appended
	stored    uint64 // seq of the state that is stored outside the log
	inline    bool   // that is in the head, and is gone when a checkpoint writes the head without it
	inHead    bool   // the snapshot is in the head, or will be once it is applied

	encoded, added int64 // bytes of the state when it was last measured, and of the payloads and values since

	bytes      int64  // estimate
	came       uint64 // see residents, with the rest
	touched    uint64
	ring       *ring // nil unless it is resident
	prev, next *activation
}

// overhead is what an activation costs beside its state: the actor, the map entries, the structs. They measure
// about 750 bytes.
const overhead = 1 << 10

// grain returns the name as keys have it.
func (a *activation) grain() []byte { return persistence.AppendGrain(nil, "", a.name.Kind, a.keyBytes) }

// unstored is how many records lie behind the last state that is stored, in the log or beside it.
func (a *activation) unstored() uint64 {
	if a.kind == nil || a.state == nil {
		return 0
	}
	return a.seq - max(a.stored, a.snapshot.Seq)
}

// worthState tells whether the state of a grain that leaves memory is to be stored.
func (a *activation) worthState() bool {
	n := a.unstored()
	return n > 0 && int64(n)*recordBytes >= a.encoded
}
