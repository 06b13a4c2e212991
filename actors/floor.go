package actors

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

const (
	// floorStepBytes is how much of the log one floor record passes, which bounds the pause on each replica.
	floorStepBytes = 1 << 20
	// Beside calls, and for floorQuiet after a turn, a step passes only pacedFloorBytes, and costs pacedFloorCost.
	pacedFloorBytes = 64 << 10
	pacedFloorCost  = 256 << 10
	floorQuiet      = time.Second
	// floorGrains is how many grains an Idle snapshots for the floor, plus one for each turn since the last Idle.
	floorGrains = 32
	// floorBytes of such snapshots may be uncommitted, plus as many as there are of other records. Events commit after
	// them, so more would show in their latency.
	floorBytes = 128 << 10

	// maxPinned records bound the reads of a cold load, and pinnedSpan of journal time the delay of their expiry.
	maxPinned  = 16
	pinnedSpan = 24 * time.Hour
	// pinOverhead is the key and the framing of a pinned record, in bytes.
	pinOverhead = 160
)

var floorMark = []entry.Extension{{ID: entry.ExtensionFloor}}

// ChangeManifest asks a leader to journal a change of its manifest. There is no answer: a change that does not fit is
// dropped, and one that does shows in the manifest. Term, unless 0, must be the leader's.
type ChangeManifest struct {
	Term   uint64
	Change entry.ManifestChange
	// Cover has records that get a snapshot before the change, so that they can expire.
	Cover []persistence.GrainSeq
}

// Truncate lets a replica delete its log up to an index. See [persistence.Index.Truncate].
type Truncate struct{ Index uint64 }

// floorWork is a leader's progress in raising the floor to the end of the manifest (docs/adr/0027).
type floorWork struct {
	to     uint64                 // of the step being prepared, or 0
	grains []persistence.GrainSeq // that may need a snapshot before it
	turns  uint64                 // Stats.Turns at the last Idle
	active int64                  // time of the last Idle that followed a turn
	bytes  int                    // of the snapshots up to covered, while that is not applied
	// Indexes of the last proposed floor or prune record, of the last manifest change, and of the last snapshot.
	step, change, covered uint64
}

func (s *Shard) changeManifest(now int64, in ChangeManifest, fx *Effects) {
	busy := s.gives != nil || s.floor.change > s.Applied()
	if !s.leading || busy || in.Term != 0 && in.Term != s.term {
		return
	}
	if _, err := s.index.NextManifest(in.Change); err == nil {
		for _, g := range in.Cover {
			if a := s.uncovered(g); a != nil {
				s.cover(a, fx)
			}
		}
		s.floor.change = s.proposeAlone(now, entry.Record{Type: entry.Manifest, Payload: in.Change.Append(nil)}, fx)
	}
}

// proposeAlone proposes a record in an entry of its own, and returns the index.
func (s *Shard) proposeAlone(now int64, rec entry.Record, fx *Effects) uint64 {
	s.flush(fx)
	rec.Time = s.advance(now, 0)
	s.append(&rec)
	s.flush(fx)
	return s.prev
}

// raiseFloor does a bounded part of the next floor step or, if none is due, of pruning. Its budgets grow with the
// load, so that the floor keeps up with a saturated shard.
func (s *Shard) raiseFloor(now int64, fx *Effects) (err error) {
	w, floor, sealed := &s.floor, s.index.Floor().Index, s.index.Manifest().Sealed
	budget := floorGrains + s.Stats.Turns - w.turns
	if w.turns != s.Stats.Turns {
		w.turns, w.active = s.Stats.Turns, now
	}
	prune := floor > 0 && s.index.NeedsPruning()
	if !s.leading || floor == sealed && !prune || w.step > s.Applied() {
		return nil
	}
	if slices.ContainsFunc(s.reads, s.gaveRead) { // accepted before a split, it still needs the other half's keys
		return nil
	}
	if limit := min(sealed, s.TakenIn()); w.to == 0 && limit > floor {
		size, admitted := s.admitFloorStep(now)
		if !admitted {
			return nil
		}
		w.to, w.grains, err = s.index.NextFloor(limit, cmp.Or(s.cfg.FloorStepBytes, size+4*s.pending))
		if err != nil {
			return fmt.Errorf("shard %d: cannot raise the floor: %w", s.cfg.Shard, err)
		}
	}
	if w.covered <= s.Applied() {
		w.bytes = 0
	}
	room := func() bool { return w.bytes <= floorBytes+max(s.pending-w.bytes, 0) && s.pending <= maxUncommitted }
	for ; len(w.grains) > 0 && budget > 0 && room(); budget-- {
		before := s.pending
		if a := s.uncovered(w.grains[0]); a != nil && !s.cheaperToPin(a, w.grains[0].Bytes) {
			s.cover(a, fx)
		}
		if s.pending > before {
			w.bytes, w.covered = w.bytes+s.pending-before, s.last()
		}
		w.grains = w.grains[1:]
	}
	switch {
	case len(w.grains) > 0:
		fx.Again = fx.Again || room() // otherwise a commit brings the next Idle
	case w.to != 0:
		w.step, w.to, w.grains = s.proposeAlone(now, entry.Record{Type: entry.Floor, Seq: w.to}, fx), 0, nil
	case prune:
		w.step = s.proposeAlone(now, entry.Record{Type: entry.Prune}, fx)
	}
	return nil
}

// admitFloorStep returns how much log the next step may pass. Steps grow with the number of segments that wait, so the
// floor keeps up with sealing however small the budget is.
func (s *Shard) admitFloorStep(now int64) (bytes int, admitted bool) {
	quiet := now-s.floor.active > floorQuiet.Microseconds() && !s.contended()
	if s.cfg.Pacer == nil || quiet {
		return floorStepBytes, true
	}
	bytes = pacedFloorBytes
	for _, segment := range slices.Backward(s.index.Manifest().Segments) {
		if segment.First <= s.index.Floor().Index+1 {
			break
		}
		bytes *= 4
		if bytes >= floorStepBytes {
			return floorStepBytes, true
		}
	}
	return bytes, s.cfg.Pacer.Admit(pacedFloorCost)
}

// uncovered loads the grain of a record that no snapshot covers by now, and otherwise returns nil. A failure is
// harmless, because the floor pins the records of a grain without a snapshot.
func (s *Shard) uncovered(g persistence.GrainSeq) *activation {
	kind, known := s.cfg.Catalog.Kind(g.Kind)
	if !known || kind.OneEvent && g.Standalone || s.gave(g.Kind, []byte(g.Key)) {
		return nil
	}
	a, err := s.activate(kind, g.Key)
	if err != nil || a.snapshot.Seq >= g.Seq || a.seq < g.Seq { // a lower seq follows a deletion
		return nil
	}
	return a
}

// cheaperToPin reports whether a grain's records since its snapshot, at the given size each, take less than half the
// space of a new one. An earlier version may have leaders that refuse to replay them.
func (s *Shard) cheaperToPin(a *activation, recordSize int) bool {
	if !a.kind.SmallUpdates || a.logic != a.kind.Version || s.small(a) {
		return false
	}
	recent := a.since <= maxPinned && a.time-a.snapshot.Time < pinnedSpan.Microseconds()
	return recent && int64(a.since*(recordSize+pinOverhead)) < a.encoded/2
}

func (s *Shard) cover(a *activation, fx *Effects) {
	if state, err := s.encode(a.kind, a.state); err == nil && len(state) <= maxSnapshot {
		s.room(fx)
		s.appendSnapshot(a, state, floorMark...)
	}
}
