package replay

import (
	"bytes"
	"context"
	"fmt"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/runtime/rerun"
	"github.com/granary-dev/granary/internal/entry"
)

// recorded is what the journal says about the state that a grain really had.
type recorded struct {
	// known means that the state is in folded or, if that is nil, in data. data is the latest snapshot.
	known  bool
	data   []byte
	folded proto.Message
	// digest is that of the state after the last applied event, if hasDigest.
	digest    uint64
	hasDigest bool
	// diverged is the state of new logic at the latest snapshot, if it differed and the source has no states.
	diverged *divergence
	// repair describes the latest state replacement.
	repair string
}

type divergence struct {
	seq   uint64
	state []byte
}

func (s *recorded) replace(r *entry.Record) {
	*s = recorded{data: s.data[:0], repair: fmt.Sprintf("the recorded state was replaced at seq %d (%s)", r.Seq, r.Reason)}
}

func (f *fold) snapshot(g *grain, r *entry.Record) {
	if g.FailedGrains > 0 || r.Seq != g.seq {
		return
	}
	if r.Snapshot.Chunk == 1 {
		g.data = g.data[:0]
	}
	if g.data = append(g.data, r.Payload...); r.Snapshot.Chunk < r.Snapshot.Chunks {
		return
	}
	g.known, g.folded, g.hasDigest, g.diverged = true, nil, false, nil
	switch {
	case g.state == nil:
		var err error
		if g.state, err = f.Kind.DecodeState(g.data); err != nil {
			f.fail(g, fmt.Errorf("seq %d: cannot continue from the snapshot: %w", r.Seq, err))
		}
	case f.states == nil && f.Policy == nil:
		if state, ok := f.encode(g); ok && !f.sameState(g.data, state) {
			g.diverged = &divergence{g.seq, bytes.Clone(state)}
		}
	}
}

// followRecorded advances the recorded state with the earlier version that ran the turn. The current version is no
// witness: it may have been edited since, and would only be compared with itself.
func (f *fold) followRecorded(g *grain, lineage uint64, r *entry.Record) {
	if r.Type == entry.Void || f.Kind.Stateless() {
		return
	}
	g.digest, g.hasDigest = r.StateDigest()
	earlier, kept := f.Kind.At(r.Logic)
	if g.known = g.known && kept && earlier != f.Kind && f.states == nil; !g.known {
		g.folded = nil
		return
	}
	var err error
	if g.folded == nil {
		g.folded, err = f.Kind.DecodeState(g.data)
	}
	if err == nil {
		out, failure := rerun.Apply(f.runner, earlier, g.folded, nil, lineage, r)
		g.known = failure == nil && out.Err == nil && f.sameTurn(r, out)
	}
	g.known = g.known && err == nil
}

// encode returns the state of new logic, valid until the next call. It fails the grain if that cannot be stored.
func (f *fold) encode(g *grain) (state []byte, ok bool) {
	state, err := f.Kind.AppendState(f.buf[:0], g.state)
	if f.buf = state; err == nil {
		err = f.Kind.CheckState(state)
	}
	if err != nil {
		f.fail(g, fmt.Errorf("seq %d: the state cannot be stored: %w", g.seq, err))
	}
	return state, err == nil
}

// sameState ignores the order of fields, which changes when a binary learns or forgets some.
func (f *fold) sameState(a, b []byte) bool {
	if len(a) != len(b) || bytes.Equal(a, b) {
		return len(a) == len(b)
	}
	x, errX := f.Kind.DecodeState(a)
	y, errY := f.Kind.DecodeState(b)
	return errX == nil && errY == nil && proto.Equal(x, y)
}

// compareStates compares the states after the last records.
func (f *fold) compareStates(ctx context.Context, all []*grain) error {
	var open []*grain
	for _, g := range all {
		switch {
		case g.FailedGrains > 0:
		case g.state == nil:
			g.UnverifiedStates = 1
		case !f.compareWithJournal(g):
			g.UnverifiedStates, open = 1, append(open, g)
		}
	}
	if f.states != nil {
		err := f.states.states(ctx, f.Kind.Name, open, func(g *grain, recorded []byte) {
			g.UnverifiedStates = 0
			f.compareWith(g, recorded)
		})
		if err != nil {
			return err
		}
	}
	for _, g := range open {
		if g.UnverifiedStates > 0 {
			f.compareUnverified(g)
		}
	}
	return nil
}

// compareWithJournal reports whether the journal was enough for the comparison.
func (f *fold) compareWithJournal(g *grain) bool {
	if g.known {
		var err error
		data := g.data
		if g.folded != nil {
			data, err = f.Kind.AppendState(nil, g.folded)
		}
		if err == nil && (!g.hasDigest || xxhash.Sum64(data) == g.digest) {
			f.compareWith(g, data)
			return true
		}
	}
	if !g.hasDigest {
		return false
	}
	state, ok := f.encode(g)
	return !ok || xxhash.Sum64(state) == g.digest
}

func (f *fold) compareWith(g *grain, recorded []byte) {
	if state, ok := f.encode(g); ok && !f.sameState(recorded, state) {
		if e := f.stateDiffers(g); e != nil {
			e.Recorded, e.Replayed = render(e.Name, recorded), render(e.Name, state)
		}
	}
}

// compareUnverified uses what evidence there is for a grain whose recorded state is unknown.
func (f *fold) compareUnverified(g *grain) {
	if g.hasDigest { // it did not match
		g.UnverifiedStates = 0
	} else if g.diverged == nil {
		return
	}
	switch e := f.stateDiffers(g); {
	case e == nil:
	case g.diverged != nil:
		e.Seq, e.Note = g.diverged.seq, "compared at the latest snapshot"
		e.Recorded, e.Replayed = render(e.Name, g.data), render(e.Name, g.diverged.state)
	default:
		e.Note = "the journal has only a digest of the recorded state"
	}
}

func (f *fold) stateDiffers(g *grain) *Example {
	s := Subject{State, string(f.Kind.StateDescriptor().FullName())}
	g.differences.add(Difference{Subject: s, Changed: 1})
	e := f.example(g, s)
	if e != nil {
		e.Note = g.repair
	}
	return e
}
