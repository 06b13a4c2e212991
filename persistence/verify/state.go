package verify

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// stored is the state of a grain after a record, outside the log: a state key, or what stands behind a head.
type stored struct {
	seq, logic uint64
	snap       snapshotAt
	sum        uint64 // XXH64 of the state
	met        bool   // the log has the record
}

// loadStates reads the state keys, whose states are compared as their records come by.
func (s *shard) loadStates() error {
	s.states = map[string]*stored{}
	last, err := s.v.store.scan(s.v.ctx, prefix(s.id, keyState), prefix(s.id, keyState+1), func(k, v []byte) bool {
		name := string(k[9:])
		if !s.inPart(name) {
			return true
		}
		st, err := readState(&cursor{rest: v})
		if err != nil {
			s.wrongKey(k, "%v", err)
			return true
		}
		s.states[name] = st
		return true
	})
	if s.v.ctx.Err() != nil {
		return s.v.ctx.Err()
	}
	if err != nil && s.mine() {
		s.find(0, None, "after "+describeKey(last), "the states cannot be read: %v", err)
	}
	return nil
}

// readState reads a state to the end of its value.
func readState(c *cursor) (*stored, error) {
	st := &stored{seq: c.number("seq"), logic: c.number("logic version")}
	st.snap = snapshotAt{seq: c.number("seq of the snapshot"), index: c.number("index of the snapshot"), ordinal: c.number32("ordinal of the snapshot"), time: int64(c.number("time of the snapshot"))}
	if c.err == nil && len(c.rest) < 8 {
		c.fail("no digest at the end")
	}
	if c.err != nil {
		return nil, c.err
	}
	n := len(c.rest) - 8
	st.sum = xxhash.Sum64(c.rest[:n])
	var whole xxhash.Digest
	whole.Reset()
	_, _ = whole.Write(c.rest[:n])
	_, _ = whole.Write(binary.LittleEndian.AppendUint64(nil, st.seq))
	if got, want := whole.Sum64(), binary.LittleEndian.Uint64(c.rest[n:]); got != want {
		return nil, fmt.Errorf("the digest of the state is %016x, expected %016x", got, want)
	}
	c.rest = nil
	return st, nil
}

// compareInline compares the state in a head of this seq with the fold of all records up to the applied index. g is nil
// where the log has none of them.
func (s *shard) compareInline(k []byte, seq uint64, st *stored, g *grain) {
	switch {
	case st.seq != seq:
		s.wrongKey(k, "the inline state is at seq %d, but the head is at seq %d", st.seq, seq)
		return
	case g == nil || st.seq != g.seq:
		return // the head is wrong, and said to be
	case !g.resumed && !s.belowFloor(st.snap.index) && !st.names(g.snapshots):
		s.wrongKey(k, "the inline state refers to the snapshot at seq %d, index %d, record %d, "+
			"which is missing or not before its own seq %d",
			st.snap.seq, st.snap.index, st.snap.ordinal, st.seq)
	}
	if g.state == nil {
		return // what it should be is not known
	}
	state, err := g.kind.AppendState(nil, g.state)
	if err != nil {
		s.wrongKey(k, "cannot encode the replayed state: %v", err)
	} else if xxhash.Sum64(state) != st.sum {
		g.hold(Finding{Shard: s.id, Ordinal: None, Key: describeInShard(k),
			What: fmt.Sprintf("the inline state differs from the replay of the records up to seq %d", st.seq)})
	}
}

// compareState compares a stored state with the fold, when the log has come to its record.
func (s *shard) compareState(name string, g *grain, r *record) {
	st := s.states[name]
	if st == nil || st.seq != g.seq || s.index > s.applied.index {
		return
	}
	st.met = true
	if g.state == nil {
		return // what it should be is not known
	}
	state, err := g.kind.AppendState(nil, g.state)
	if err != nil {
		g.differs(s, r, "cannot encode the replayed state: %v", err)
	} else if xxhash.Sum64(state) != st.sum {
		g.differs(s, r, "the stored state of %s at seq %d differs from the replay of its records", g.name, st.seq)
	}
}

// compareStates finds stored states whose record or snapshot the log up to the applied index does not have.
func (s *shard) compareStates() {
	for _, name := range sortedKeys(s.states) {
		st, g := s.states[name], s.grains[name]
		wrong := func(format string, args ...any) {
			s.find(0, None, "state "+describeGrain([]byte(name)), format, args...)
		}
		switch {
		case s.incomplete(name):
			// the record may be one that was removed
		case g == nil || !st.met:
			wrong("its record, seq %d, is not in the log up to the applied index %d", st.seq, s.applied.index)
		case !s.belowFloor(st.snap.index) && !st.names(g.snapshots):
			wrong("refers to the snapshot at seq %d, index %d, record %d, "+
				"which is missing or not before its own seq %d", st.snap.seq, st.snap.index, st.snap.ordinal, st.seq)
		}
	}
}

// names tells whether the snapshot that the state names is there, at or below its seq. It need not be the newest: a grain
// that was loaded from a stored state does not know those behind it.
func (st *stored) names(snapshots []snapshotAt) bool {
	return st.snap.seq == 0 || st.snap.seq <= st.seq && slices.ContainsFunc(snapshots, func(at snapshotAt) bool {
		return at.seq == st.snap.seq && at.index == st.snap.index && at.ordinal == st.snap.ordinal && at.time == st.snap.time
	})
}
