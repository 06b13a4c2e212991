package actors

import (
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// folder computes a state from the journal.
type folder struct {
	replayer *replayer
	kind     *grains.Definition
	key      []byte
	fetch    persistence.Fetch
	live     bool // the state will take new turns
}

// fail says which grain an error is about.
func (f *folder) fail(err error) error {
	return failf(outcomeOf(err), "shard %d: %s/%s: %w", f.replayer.cfg.Shard, f.kind.Name, f.key, err)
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
	base := persistence.State{Seq: at.Seq, Logic: f.replayer.versions.running(f.kind).Version, Snapshot: at}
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
	} else if state, err = f.replayer.codec.decodeState(f.kind, from.Data); err != nil { // its checksum matched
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

// walkLog is [persistence.Walk] above the floor. If the walk reaches the floor, it returns the rest of the history.
func (f *folder) walkLog(start uint64, fn func(uint64, []entry.Record) bool) (*persistence.ArchivedGrain, error) {
	x, reached := f.replayer.index, start
	fetch := x.Pins.GrainFetch(persistence.AppendGrain(nil, "", f.kind.Name, f.key))
	err := persistence.Walk(func(index uint64) (*entry.Directory, error) {
		if reached = index; f.replayer.belowFloor(index) {
			return nil, persistence.ErrBelowFloor // what is pinned there is only a part of the history
		}
		return fetch(index)
	}, start, "", f.kind.Name, f.key, fn)
	if errors.Is(err, persistence.ErrBelowFloor) {
		return x.Archive.Grain(f.kind.Name, f.key, reached)
	}
	return nil, err
}

// walkStart returns the entry from which to walk back to the records before a snapshot, which may be absent.
func (rp *replayer) walkStart(above persistence.SnapshotPointer, head persistence.Head) uint64 {
	if above.Index > rp.index.Floor().Index {
		return above.Index
	}
	return head.Last
}
