// Package actors runs grains. It implements the state machine of one shard: events become turns, turns become records
// of the journal, and committed records become answers and sends.
//
// A [Shard] is deterministic. It has no goroutine, clock or network, and knows no concrete kind. Inputs arrive through
// [Shard.Step] with the time, and the work for the caller leaves as [Effects]. The shard reads its journal through
// persistence.Index, as Raft reads its log through its storage.
//
// # Driving a shard
//
// Only one goroutine at a time may use a shard. On every replica, the driver does the following:
//
//  1. Open the index at its last checkpoint and call [NewShard]. The shard starts as a follower.
//  2. Pass every later committed Raft entry, in order, as [Committed].
//  3. Pass [Lead] when the replica is elected, and [Lost] when it is deposed or a proposal is refused. The shard leads
//     once it has applied the empty entry of its term, unless this binary cannot run its journal ([Unfit]).
//  4. Pass requests ([Batch], [Read], [Settle]) and the messages of other shards ([Inbound], [Ack]) as they arrive.
//  5. Pass [Idle] when no input is waiting, and again if Effects.Again is set. It proposes the open entry and runs
//     background work. Pass [Tick] for timeouts and reminders.
//  6. Carry out the effects, each list in order: propose the Proposals, route the Sends and Acks, call Done on finished
//     requests (but see [Read.NeedsArchive]), and answer Confirm with [Confirmed]. Then call [Effects.Reset].
//  7. Call [Shard.Close] to stop. If Step fails, call [Shard.Abandon] instead. If a turn hangs, call [Shard.Strand],
//     and continue with [Shard.Succeed].
//
// # Parts
//
// Shard dispatches inputs, applies committed entries and changes the role. Each other job has a type, in the files
// named after it. A part holds its own state, the shared core (configuration, index, role, clock and counters), and
// pointers to the parts that it calls; Shard.connect lists them. An event passes through the first four groups:
//
//	batches, dedup      take in the events of clients, and recognize duplicates
//	inbox               takes in the sends of other shards
//	reminders, letters  fire reminders; retry or drop dead letters
//
//	grainCache          loads, evicts and suspends grains
//	turns               runs a handler, and undoes a rejected or failed turn
//	snapshots           journals states
//	deletions           journals tombstones
//
//	proposals           collects records into entries, and tracks them until they are applied
//
//	outbox              delivers committed sends
//	asks                holds callers until a deferred reply is committed
//	reads               holds reads until they are committed and confirmed; reads history
//	projections         maintains in-memory views of states
//
//	replayer, audit     compute states from the journal; detect changed handlers
//	versions            chooses the version of each kind, and plans migrations
//	migrations          snapshots the grains of an earlier version
//	checkpoints         writes the index
//	floorWork           raises the floor, below which the log may be truncated
//	warmer              fills the next leader's cache before a leadership transfer
//	codec               encodes states and effects
//
// Other packages extend a shard with [RegisterRead], [RegisterPeek], [RegisterWrite] and [RegisterJob].
//
// # Invariants
//
// No acknowledgement, read result or send leaves a shard before the entry that it depends on is committed. There are
// two exceptions. With Config.OneLog, a send may leave with its proposal, because its consequences follow it in the
// same log. [ServeMethod] answers from uncommitted state.
//
// Turns run ahead of the commit. What they change (activations, producers, ids and the watermarks of senders) is
// speculative. All of it is dropped when leadership is lost, and read again from the index, which has only committed
// entries. Each entry names the term, index and previous data entry that it was built for, and has no effect anywhere
// else.
//
// The journal is the source of truth. Replaying a grain's records must reproduce its state and its effects; a grain
// for which a digest shows otherwise is suspended. Journal time never decreases, even if the node's clock does.
package actors

import (
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/persistence"
)

// Lead tells a shard that its replica was elected for a term, or begins anew in it: Round tells the beginnings apart. The
// shard leads once it has applied the next empty entry of that term.
type Lead struct{ Term, Round uint64 }

// Lost tells a shard that its replica does not lead any more, or that a proposal was refused.
type Lost struct{}

// Committed hands a shard the next committed entries.
type Committed struct {
	Entries []*raftpb.Entry
	// Confs are the configurations behind those entries that change it, by index, as Raft found them. The shard finds them by
	// itself and stops where they differ. May be nil.
	Confs map[uint64]*raftpb.ConfState
}

// Confirmed tells a shard that it still led after it had asked for a confirmation with this token.
type Confirmed struct{ Token uint64 }

// Idle tells a shard that no more input is waiting: what is open is flushed unless an earlier entry is under way.
type Idle struct {
	// Hold tells that nothing should be written now that no client and no send waits for: the disk is down to its reserve,
	// or the node is stopping. A cut waits.
	Hold bool
	// Reclaim lets the floor rise despite Hold, because a full disk recovers only by truncation.
	Reclaim bool
}

// Tick is given every 100 ms or so while [Shard.Awake], and every five seconds or so otherwise.
type Tick struct{}

// Sent is a send on its way to its target shard.
type Sent struct {
	// Mark of the send in its source.
	persistence.Mark
	// Kind and Key of the target, Event and Payload. With a Token it is the reply to the event of the target that the token
	// names.
	Kind    string
	Key     []byte
	Token   []byte
	Event   string
	Payload []byte
	// SenderKind and SenderKey of the grain that sent it.
	SenderKind string
	SenderKey  []byte
	// Time of the sending record (journal time, Unix microseconds) and its event time (Unix nanoseconds).
	Time, EventTime int64
	// Hops of the sending record, and its trace context.
	Hops  uint64
	Trace []byte
}

// Inbound is a number of sends from one shard to another, in the source's order.
type Inbound struct {
	// From and To are shards, Lineage that of the source.
	From, To, Lineage uint64
	// Previous is the last send that the source had sent there before; zero for the first after the source began to lead.
	Previous persistence.Mark
	Sends    []Sent
}

// Ack tells a source shard how far its sends were taken in.
type Ack struct {
	// From is the target shard, To the source, Lineage that of the source.
	From, To, Lineage uint64
	// Mark is the last send taken in and committed.
	Mark persistence.Mark
	// Refused tells that an Inbound was not taken: the source goes on from Mark.
	Refused bool
	// Gave is the newest shard that was made of a part of the target; 0: none. A source that does not know that one may have sent
	// for its grains here, which Mark says nothing of.
	Gave uint64
}

// TakenIn tells a replica that follows up to which index of its shard all sends were taken in by their targets. It is true for
// ever, and nothing but a hint: whoever leads next reads the log from there on, instead of from where it led the last time.
type TakenIn struct{ Index uint64 }

// Proposal is an entry for the shard's Raft group. It must be proposed in Term and Round at Index or not at all. One that
// cannot be, while the round is still the newest, must bring Lost and the Lead of a new round.
//
// With Conf, a raftpb.ConfChangeV2 in wire form, it changes the group's configuration and has no Data. A change that Raft does
// not allow then must become an empty entry at the same place.
//
// Sent tells that sends of the entry have left (see [Config].OneLog). What follows from them may be proposed next, so the entry
// must be written before that, or nothing any more.
type Proposal struct {
	Term, Round, Index uint64
	Data               []byte
	Conf               []byte
	Sent               bool
}

// Effects are what a step wants done, in the order of each list. The caller empties them.
type Effects struct {
	// Proposals for the Raft group.
	Proposals []Proposal
	// Batches and Reads that are done.
	Batches []*Batch
	Reads   []*Read
	// Settles that are done.
	Settles []*Settle
	// Sends for other shards, or this one.
	Sends []*Inbound
	// Acks for other shards, or this one.
	Acks []*Ack
	// TakenIn is an index up to which all sends of this shard were taken in by their targets, for the replicas that follow: see the
	// input of that name. It may be lost. 0: there is nothing new.
	TakenIn uint64
	// Confirm asks to confirm leadership; 0 asks for nothing.
	Confirm uint64
	// Leading tells that the shard began to lead in this step.
	Leading bool
	// Unfit tells that the shard was elected and does not lead, because this binary lacks logic that its journal needs.
	Unfit *Unfit
	// Cuts that came to their end.
	Cuts []Cut
	// Unrun are condemned events that are dead-lettered now, and so condemned no more.
	Unrun []Identity
	// HeldBack are reminders that were due and cannot fire.
	HeldBack []HeldBack
	// Suspended are grains that were suspended since the last Idle.
	Suspended []Suspension
	// Mismatches are handlers that the journal needs and that are missing from this binary or have changed.
	Mismatches []error
	// LargeStates are grains that deserve a warning.
	LargeStates []LargeState
	// Panics are those of handlers that the shard has not reported before.
	Panics []Panic
	// Again asks for another Idle soon: there is more to do than one step should.
	Again bool
}

// Cut is the end of the raising of a kind's version: no grain of this shard needs an earlier one any more, except for reads
// of the past; or one does, because it could not be loaded (Failed).
type Cut struct {
	Kind    string
	Version uint32
	Failed  bool
}

// HeldBack is a reminder that does not fire because its event cannot be read or its grain's records are corrupt.
// It stays pending: the next leader, or this one after a restart, tries again.
type HeldBack struct {
	Kind, Key string
	Reminder  uint64
	Due       int64
	Why       error
}

// Reset empties the effects and keeps their memory.
func (fx *Effects) Reset() {
	clear(fx.Proposals)
	clear(fx.Batches)
	clear(fx.Reads)
	clear(fx.Settles)
	clear(fx.Sends)
	clear(fx.Acks)
	*fx = Effects{Proposals: fx.Proposals[:0], Batches: fx.Batches[:0], Reads: fx.Reads[:0], Settles: fx.Settles[:0], Sends: fx.Sends[:0], Acks: fx.Acks[:0]}
}

// failure is an error with the outcome that callers are told.
type failure struct {
	outcome Outcome
	err     error
	lack    *Lack // for want of which it is; may be nil
}

func (f *failure) Error() string { return f.err.Error() }
func (f *failure) Unwrap() error { return f.err }

func failf(o Outcome, format string, args ...any) error {
	return &failure{outcome: o, err: fmt.Errorf(format, args...)}
}
