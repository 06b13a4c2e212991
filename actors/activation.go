package actors

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/runtime/undo"
	"github.com/granary-dev/granary/internal/entry"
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

	seq, last uint64 // of the last record, and the index of its entry
	back      uint64 // its back pointer
	deleted   uint64 // index of the entry that deleted the previous grain of this name, if this leader did
	ordinal   uint32
	placed    bool // ordinal is known
	time      int64
	logic     uint32 // version that made the state
	snapshot  persistence.SnapshotPointer
	since     int    // records since the snapshot
	logged    int64  // their bytes in the journal; 0 if unknown
	stored    uint64 // seq of the state that is stored outside the log
	inline    bool   // that is in the head, and is gone when a checkpoint writes the head without it
	inHead    bool   // the snapshot is in the head, or will be once it is applied

	encoded, added int64 // bytes of the state when it was last measured, and of the payloads since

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

// size records that the state takes n bytes encoded, and updates the estimate of its memory.
func (a *activation) size(s *Shard, n int64) {
	a.encoded, a.added = n, 0
	held := footprint(a.state, n)
	if a.undo != nil {
		held = 2*held + undo.LogRatio*n
	}
	s.residents.grow(a, overhead+held-a.bytes)
}

// activate returns the activation of a grain, loading it if need be.
func (s *Shard) activate(kind *grains.Definition, key string) (*activation, error) {
	if a := s.grains[kind.Name][key]; a != nil {
		if a.state == nil {
			return nil, a.fault
		}
		return a, nil
	}
	a, err := s.peek(kind, key)
	if err == nil {
		s.admit(a)
	}
	return a, err
}

// admit puts an activation into memory.
func (s *Shard) admit(a *activation) {
	a.actor = s.takeActor()
	of := s.grains[a.name.Kind]
	if of == nil {
		of = map[string]*activation{}
		s.grains[a.name.Kind] = of
	}
	of[a.name.Key] = a
	if s.residents.add(a) {
		s.Stats.Reloads++
	}
	s.Stats.Activations++
}

var errNoKind = failf(LogicMissing, "this binary does not have the kind")

// bare returns an activation for a dead letter: of a grain that is in memory, or one of which only the head is known.
func (s *Shard) bare(kind *grains.Definition, kindName, key string) (*activation, error) {
	fault := errNoKind
	if kind != nil {
		var a *activation
		if a, fault = s.activate(kind, key); !kindFault(fault) {
			return a, fault
		}
	}
	if a := s.grains[kindName][key]; a != nil {
		return a, nil
	}
	name := grains.Ref{Kind: kindName, Key: key}
	head, inHead, err := s.storedHead(name)
	if err != nil {
		return nil, fmt.Errorf("shard %d: %s/%s: %w", s.cfg.Shard, kindName, key, err)
	}
	a := &activation{kind: kind, name: name, keyBytes: []byte(key), fault: fault,
		seq: head.Seq, last: head.Last, time: head.Time, inHead: inHead}
	s.admit(a)
	a.size(s, 0)
	return a, nil
}

// load reads a grain that has no uncommitted records: its newest snapshot and the records behind it, or a state that a leader shared and those
// behind that. shared may be nil.
func (s *Shard) load(kind *grains.Definition, key string, shared *persistence.State) (*activation, error) {
	a := &activation{kind: kind, name: grains.Ref{Kind: kind.Name, Key: key}, keyBytes: []byte(key)}
	var head persistence.Head
	var base persistence.State
	var err error
	if shared != nil { // they come by the hundred: to read what is stored of each as well would keep the disk and the shard busy
		base = *shared
		head, a.inHead, err = s.storedHead(a.name)
	}
	ok := !a.inHead && usable(kind, head, &base)
	if err == nil && !ok {
		head, base, err = s.stored(a.name)
		a.inHead, a.placed, a.ordinal = base.HeadSnapshot, base.HeadSnapshot, base.Ordinal
		if ok = usable(kind, head, &base); ok {
			a.stored, a.inline = base.Seq, base.Inline
		}
	}
	if err != nil {
		return nil, failf(Corrupt, "shard %d: %v: %w", s.cfg.Shard, a.name, err)
	}
	a.seq, a.last, a.time, a.logic = head.Seq, head.Last, head.Time, s.running(kind).Version
	if kind != nil && kind.Stateless() {
		a.state = kind.NewState()
		a.size(s, 0)
		return a, nil
	}
	if ok {
		a.snapshot = base.Snapshot
	}
	// Without records to replay, the snapshots of a finished version migration do not matter.
	current := head.Seq == 0 || ok && base.Seq == head.Seq && (a.inHead || len(s.cuts) == 0)
	irregular := !current && (kind.RarelyUsed || s.cutting(kind.Name))
	if irregular || head.Seq-a.snapshot.Seq >= uint64(kind.SnapshotEvery) {
		a.snapshot, _, err = s.index.Snapshots(a.grain(), head.Seq)
		if err != nil {
			return nil, failf(Corrupt, "shard %d: %v: %w", s.cfg.Shard, a.name, err)
		}
	}
	if !ok {
		base = persistence.State{}
	}
	return a, s.restore(a, base)
}

// restore sets the state of an activation from a stored state, which may be zero, or else from the newest snapshot.
func (s *Shard) restore(a *activation, base persistence.State) (err error) {
	if a.deleted > s.Applied() {
		return s.fold(a)
	}
	stored := base.Seq != 0 && base.Seq >= a.snapshot.Seq // the logic for records before the snapshot may be gone
	if stored {
		err = s.foldFrom(a, base)
	} else {
		err = s.fold(a)
	}
	if err == nil {
		return nil
	}
	// Repairs and the floor leave snapshots that the count of records does not predict.
	newest, _, lookup := s.index.Snapshots(a.grain(), a.seq)
	switch {
	case lookup != nil:
		return failf(Corrupt, "shard %d: %v: %w", s.cfg.Shard, a.name, lookup)
	case newest == a.snapshot || newest.Index < a.snapshot.Index || newest.Seq <= base.Seq:
		return err
	}
	a.snapshot = newest
	return s.fold(a)
}

// usable tells whether a stored state is the shortest way to the present one. One that cannot be used is as good as none:
// the journal has everything.
func usable(kind *grains.Definition, head persistence.Head, base *persistence.State) bool {
	return base.Seq != 0 && base.Seq <= head.Seq && base.Logic <= kind.Version &&
		head.Seq-base.Seq <= uint64(kind.SnapshotLimit)
}

// rebuild puts the state of an activation back to its last record, after a turn that failed half-way. The open entry
// is closed first, so that every record can be read. If the kind cannot restore the state, the grain is suspended; only
// storage errors are returned.
func (s *Shard) rebuild(a *activation, fx *Effects) error {
	s.flush(fx)
	return s.reload(a)
}

// reload is [Shard.rebuild] for a grain that has nothing in the open entry.
func (s *Shard) reload(a *activation) error {
	head, base, err := s.index.Load(a.grain())
	if !usable(a.kind, head, &base) {
		base = persistence.State{}
	}
	if err == nil {
		err = s.restore(a, base)
	}
	if err == nil { // an earlier, unchecked turn may be the one at fault
		_, err = s.encode(a.kind, a.state)
	}
	if err == nil || kindFault(s.discard(a, err)) {
		return nil
	}
	return err
}

// fold sets the state of an activation from its snapshot and the records behind it, up to a.last.
func (s *Shard) fold(a *activation) error {
	if a.snapshot.Seq == 0 {
		return s.foldFrom(a, persistence.State{Logic: s.running(a.kind).Version})
	}
	f := s.folderOf(a)
	base, err := f.snapshot(a.snapshot)
	if err != nil {
		return err
	}
	return s.foldFrom(a, base)
}

// foldFrom sets the state of an activation from a state and the records behind it, up to a.last.
func (s *Shard) foldFrom(a *activation, base persistence.State) error {
	a.state, a.since = nil, 0
	f := folder{shard: s, kind: a.kind, key: a.keyBytes}
	if base.Seq != a.seq {
		f = s.folderOf(a)
	}
	state, last, n, err := f.fold(base, a.last, a.seq)
	if err != nil {
		return err
	}
	a.state, a.since, a.logic = state, int(a.seq-a.snapshot.Seq), base.Logic
	if last.Logic != 0 {
		a.logic = last.Logic
	}
	if last.Seq != 0 {
		a.ordinal, a.back, a.placed = last.Ordinal, last.Back, true
	}
	a.size(s, n)
	return nil
}

// folder computes a state from the journal.
type folder struct {
	shard *Shard
	kind  *grains.Definition
	key   []byte
	fetch persistence.Fetch
	live  bool // the state will take new turns
}

// fail says which grain an error is about.
func (f *folder) fail(err error) error {
	return failf(outcomeOf(err), "shard %d: %s/%s: %w", f.shard.cfg.Shard, f.kind.Name, f.key, err)
}

// lacks is the failure for want of a version of the kind's logic.
func (f *folder) lacks(what string, version uint32) error {
	return &failure{
		outcome: LogicMissing,
		err: fmt.Errorf("%s version %d of the kind's logic, but this binary has version %d", what, version,
			f.kind.Version),
		lack: &Lack{Kind: f.kind.Name, Version: version, Have: f.kind.Version, Grains: 1},
	}
}

// snapshot reads a snapshot; the zero pointer gives the empty state.
func (f *folder) snapshot(at persistence.SnapshotPointer) (persistence.State, error) {
	base := persistence.State{Seq: at.Seq, Logic: f.shard.running(f.kind).Version, Snapshot: at}
	if at.Seq == 0 {
		return base, nil
	}
	first, data, err := persistence.ReadSnapshot(f.fetch, at)
	if err != nil {
		return base, f.fail(err)
	}
	if first.Logic > f.kind.Version {
		return base, f.fail(f.lacks("the snapshot needs", first.Logic))
	}
	base.Data = data
	if first.Logic != 0 {
		base.Logic = first.Logic
	}
	return base, nil
}

// fold returns the state after record seq, which is in the entry at index or before it: a state and the records behind
// it. It also returns the last record folded (zero if there was none), with the last version of the logic that any of them
// names, and the encoded size.
func (f *folder) fold(from persistence.State, index, seq uint64) (state proto.Message, last entry.Record, size int64, err error) {
	fail := func(err error) (proto.Message, entry.Record, int64, error) { return nil, last, 0, f.fail(err) }
	if from.Seq == 0 {
		state = f.kind.NewState()
	} else if state, err = f.shard.decodeState(f.kind, from.Data); err != nil { // its checksum matched
		return fail(failf(LogicMissing, "the state saved at seq %d cannot be decoded: %w", from.Seq, err))
	}
	if seq == from.Seq {
		// where the last record stands is asked for only when it is shown
		return state, last, int64(len(from.Data)), nil
	}
	tail, err := f.turns(index, from.Seq, seq)
	if err != nil {
		return fail(err)
	}
	if err := f.replay(state, tail...); err != nil {
		return fail(err)
	}
	var logic uint32
	for i := range tail {
		if tail[i].Logic != 0 {
			logic = tail[i].Logic
		}
	}
	last = tail[len(tail)-1].Record
	last.Logic = logic
	return state, last, f.kind.StateSize(state), nil
}

// tail returns the numbered records above from up to to, oldest first, walking back from the entry at index.
func (f *folder) tail(index, from, to uint64) ([]HistoryRecord, error) {
	return f.collect(index, from, to, true)
}

// turns is tail without the dead letters of a suspension, unless one is last. No snapshot bounds their number.
func (f *folder) turns(index, from, to uint64) ([]HistoryRecord, error) {
	return f.collect(index, from, to, false)
}

func (f *folder) collect(index, from, to uint64, all bool) ([]HistoryRecord, error) {
	var found, oldest uint64
	tail := make([]HistoryRecord, 0, min(to-from, uint64(f.kind.SnapshotLimit))) // there are seldom more
	err := persistence.Walk(f.fetch, index, "", f.kind.Name, f.key, func(at uint64, records []entry.Record) bool {
		for i := len(records) - 1; i >= 0; i-- {
			r := &records[i]
			if r.Type.Numbered() && r.Seq > from && r.Seq <= to {
				found, oldest = found+1, r.Seq
				if all || r.Type != entry.DeadLetter || r.Logic != 0 || r.Seq == to {
					tail = append(tail, HistoryRecord{at, *r})
				}
			}
		}
		return found == 0 || oldest > from+1
	})
	if err != nil {
		return nil, err
	}
	if found != to-from {
		return nil, fmt.Errorf("%w: found only %d of records %d to %d", entry.ErrCorrupt, found, from+1, to)
	}
	slices.Reverse(tail)
	return tail, nil
}

// unstored is how many records lie behind the last state that is stored, in the log or beside it.
func (a *activation) unstored() uint64 {
	if a.kind == nil || a.state == nil {
		return 0
	}
	return a.seq - max(a.stored, a.snapshot.Seq)
}

// small tells whether the state of a grain would stand in its head, by the estimate.
func (s *Shard) small(a *activation) bool {
	return a.kind != nil && a.state != nil && a.encoded <= int64(s.index.InlineBytes())
}

// worthState tells whether the state of a grain that leaves memory is to be stored.
func (a *activation) worthState() bool {
	n := a.unstored()
	return n > 0 && int64(n)*recordBytes >= a.encoded
}

// belongsInHead reports whether a small state is missing from its head. Loading it from a snapshot takes four lookups.
func (s *Shard) belongsInHead(a *activation) bool {
	return a.seq > 0 && s.small(a) && (!a.inline || a.stored != a.seq)
}

// passivate drops the activations that are to leave. A grain with records that are not applied stays. The state of one
// with a long tail is stored, beside the log: a grain that was only read adds nothing to its journal.
func (s *Shard) passivate() (more bool) {
	applied := s.Applied()
	leave := func(a *activation) bool {
		if max(a.last, a.deleted, a.snapshot.Index) > applied {
			return false
		}
		if !a.brief() && (a.worthState() || s.belongsInHead(a)) {
			s.storeState(a, true, true)
		}
		s.drop(a)
		return true
	}
	moreExpired := s.residents.expire(leave)
	moreEvicted := s.residents.trim(func(a *activation) bool {
		left := leave(a)
		if left {
			s.Stats.Evictions++
		}
		return left
	})
	return moreExpired || moreEvicted
}

// drop takes an activation out of memory.
func (s *Shard) drop(a *activation) {
	s.releaseActor(a)
	s.residents.remove(a)
	delete(s.grains[a.name.Kind], a.name.Key)
	s.Stats.Passivations++
}
