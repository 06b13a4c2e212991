package actors

import (
	"bytes"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// Repair holds the options and the report of [Writer.Repair].
type Repair struct {
	// Reset takes the newest snapshot that can be decoded. Otherwise the running handlers replay the journal.
	Reset bool
	// DryRun fills in the answer and journals nothing.
	DryRun bool

	// The answer: the seq of the saved state that the repair started from, and how many of the later acknowledged
	// events the new state includes and leaves out.
	Base, Replayed, Skipped uint64
}

// Repair replaces the state of a suspended grain. It journals the replacement and its snapshot in one entry. The
// outcome is NotOpen if the grain is not suspended.
func (w Writer) Repair(kind, key string, r *Repair) Result {
	s := w.shard
	fail := func(err error) Result { return Result{Outcome: outcomeOf(err), Reason: err.Error()} }
	a, err := w.repairable(kind, key)
	if err != nil {
		return fail(err)
	}
	s.proposals.flush(w.fx) // the open entry cannot be read
	data, err := w.replacement(a, r)
	if err != nil {
		return fail(err)
	}
	state, err := decodeReplacement(a, data)
	if err != nil {
		return fail(err)
	}
	if r.DryRun {
		return Result{}
	}
	s.proposals.roomFor(a, w.fx)
	return w.replace(a, state, data, fmt.Sprintf("from seq %d: %d replayed, %d skipped", r.Base, r.Replayed, r.Skipped))
}

func decodeReplacement(a *activation, data []byte) (proto.Message, error) {
	state, err := a.kind.DecodeState(data)
	if err != nil || len(data) > maxSnapshot {
		return nil, failf(LogicMissing, "the replacement state of %v (%d bytes) cannot be stored", a.name, len(data))
	}
	return state, nil
}

// replace journals a state replacement and its snapshot in the open entry.
func (w Writer) replace(a *activation, state proto.Message, data []byte, reason string) Result {
	s := w.shard
	a.logic = s.versions.running(a.kind).Version
	s.proposals.rec = entry.Record{Type: entry.Replacement, Kind: a.kind.Name, Key: a.keyBytes, Seq: a.seq + 1,
		Logic: a.logic, Time: s.advance(w.now, 0), Reason: []byte(reason)}
	a.state = nil // or number might snapshot the old state
	ordinal := s.turns.number(a)
	a.state, a.fault = state, nil
	s.snapshots.append(a, data)
	delete(s.cache.suspended, a.name)
	s.reminders.rescan = true
	s.versions.retryCut(a.kind.Name)
	return Result{Seq: a.seq,
		Position: entry.Position{Lineage: s.index.Lineage(), Index: s.proposals.next, Ordinal: ordinal}}
}

// repairable returns the stateless activation of the suspended grain that a repair names.
func (w Writer) repairable(kindName, key string) (*activation, error) {
	s := w.shard
	kind, ok := s.cfg.Catalog.Kind(kindName)
	if !ok {
		return nil, failf(LogicMissing, "the leader of the shard has no kind %q", kindName)
	}
	if s.cache.deleting(kind.Name, key) {
		return nil, failf(Unavailable, "%s/%s is being deleted", kind.Name, key)
	}
	a, err := s.cache.bare(kind, kind.Name, key)
	if err != nil || a.state == nil {
		return a, err
	}
	if _, err := s.codec.encode(kind, a.state); err != nil {
		_ = s.cache.discard(a, err)
		return a, nil
	}
	return nil, failf(NotOpen, "%v is not suspended", a.name)
}

// replacement computes the encoded new state and fills in the answer.
func (w Writer) replacement(a *activation, r *Repair) ([]byte, error) {
	f := w.shard.cache.folderOf(a)
	base, err := f.lastGood(a, !r.Reset)
	if err != nil {
		return nil, err
	}
	r.Base, r.Replayed, r.Skipped = base.Seq, 0, 0
	if base.Seq == a.seq {
		return base.Data, nil
	}
	tail, err := f.turns(a.last, base.Seq, a.seq)
	switch {
	case archived(err) && r.Reset:
		r.Skipped = a.seq - base.Seq // at most
		return base.Data, nil
	case archived(err):
		return nil, failf(Unrunnable, "cannot replay %v: its snapshot cannot be decoded and its earlier events are "+
			"archived; restore the kind's state type, or reset the grain", a.name)
	case err != nil:
		return nil, f.fail(err)
	}
	tail = slices.DeleteFunc(tail, func(r HistoryRecord) bool { return !folded(&r.Record) })
	if r.Reset {
		r.Skipped = uint64(len(tail))
		return base.Data, nil
	}
	// Each attempt decodes and encodes the state, so runs of turns shrink only around a failure.
	data := base.Data
	for n := len(tail); len(tail) > 0; n = min(n, len(tail)) {
		switch {
		case f.tryTurns(&data, tail[:n]):
			r.Replayed += uint64(n)
			tail, n = tail[n:], 2*n
		case n > 1:
			n /= 2
		default:
			r.Skipped++
			tail = tail[1:]
		}
	}
	return data, nil
}

// tryTurns applies records to an encoded state, unless a turn fails or they leave a state that cannot be stored.
func (f *folder) tryTurns(data *[]byte, records []HistoryRecord) bool {
	state, err := f.kind.DecodeState(*data)
	if err != nil {
		return false
	}
	size := int64(len(*data))
	for i := range records {
		if _, err := f.rerun(f.kind.AtLeast(records[i].Logic), state, &records[i]); err != nil {
			return false
		}
		limit := max(size, f.replayer.cfg.MaxStateBytes) // a state that is already too large may still shrink
		if size = f.kind.StateSize(state); size > limit {
			return false
		}
	}
	next, err := f.replayer.codec.encode(f.kind, state)
	if err != nil {
		return false
	}
	*data = bytes.Clone(next)
	return true
}

// lastGood returns the newest snapshot of a grain that can be decoded, or the empty state. With stored, a newer state
// from a checkpoint is preferred.
func (f *folder) lastGood(a *activation, stored bool) (persistence.State, error) {
	index, grain := f.replayer.index, persistence.AppendGrain(nil, "", f.kind.Name, f.key)
	decodes := func(base persistence.State) bool {
		_, err := f.replayer.codec.decodeState(f.kind, base.Data)
		return err == nil && base.Logic <= f.kind.Version
	}
	_, saved, err := index.Heads.Load(grain)
	if err != nil {
		return saved, f.fail(err)
	}
	stored = stored && saved.Seq <= a.seq && decodes(saved)
	for seq := a.seq; ; {
		at, _, err := index.Snapshots.BySeq(grain, seq)
		if err != nil {
			return saved, f.fail(err)
		}
		if at.Seq < a.snapshot.Seq && a.snapshot.Seq <= seq {
			at = a.snapshot // not committed yet
		}
		if stored && saved.Seq > at.Seq {
			return saved, nil
		}
		base, err := f.snapshot(at)
		if err != nil || at.Seq == 0 || decodes(base) {
			return base, err
		}
		seq = at.Seq - 1
	}
}
