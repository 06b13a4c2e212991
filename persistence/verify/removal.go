package verify

import (
	"encoding/binary"
	"maps"
	"slices"
)

// Families of erasure keys.
const (
	erasuresByGrain     = 0
	erasuresByIndex     = 1
	replacementsByPlace = 2
)

// skipTo continues after entries that are gone. Anything may have happened in them, so the model starts over.
func (s *shard) skipTo(index uint64) {
	if index <= s.index {
		return
	}
	s.reportHeld()
	s.resetModel()
	s.cut, s.divided, s.index, s.removed, s.lastData = true, false, index, index, 0
	s.v.sends.partial[s.id] = true
}

// placeholder notes that retention or erasure removed a record.
func (s *shard) placeholder() {
	s.removed, s.last.again = s.index, false
	s.v.sends.partial[s.id] = true
}

// incomplete reports whether a grain's first records may have been removed, or some of its effects.
func (s *shard) incomplete(name string) bool {
	g := s.grains[name]
	return s.removed > 0 && (g == nil || g.resumed || s.lossyAt[name] > 0)
}

// resume starts the model of a grain at its oldest remaining record or base snapshot.
func (g *grain) resume(r *record) {
	if g.resumed, g.seq = true, r.seq; r.numbered() {
		g.seq--
	}
	if g.kind != nil && !g.kind.Stateless() {
		g.state, g.unknown = nil, "earlier records were removed and no snapshot has followed yet"
	}
}

// unplaced reports whether the grain's last record was removed, so that its index is unknown.
func (g *grain) unplaced() bool { return g.resumed && g.entry == 0 }

// expired reports whether retention removed this effect and left its slot.
func (e effect) expired() bool { return e.kindOf == publish && e.stream == "" }

// deleteGrain applies a tombstone. Reminders, dead letters and replies are dropped lazily, see forgetDeleted.
func (s *shard) deleteGrain(r *record, name string) {
	s.deletedAt[name] = s.index
	delete(s.grains, name)
	if st := s.states[name]; st != nil {
		st.met = false
	}
	s.requireErasure(r, name)
}

func (s *shard) erasureIndexKey(at uint64, name string) []byte {
	return slices.Concat(prefix(s.id, keyErasure), []byte{erasuresByIndex}, bigEndian(at), []byte(name))
}

// requireErasure checks that a tombstone or a redaction is either pending or gone from the segments.
func (s *shard) requireErasure(r *record, name string) {
	switch {
	case !s.mine() || s.index > s.applied.index:
	case s.index > s.erasedThrough:
		s.require(slices.Concat(prefix(s.id, keyErasure), []byte{erasuresByGrain}, []byte(name)))
		s.require(s.erasureIndexKey(s.index, name))
	case s.index <= s.applied.floor:
		s.at(r, "the manifest says that this grain was erased, but a segment still has its records")
	}
}

// deletedSince reports whether a grain's record at an index belongs to a deleted predecessor.
func (s *shard) deletedSince(name string, index uint64) bool { return index <= s.deletedAt[name] }

// prunable reports whether the keys of a grain may be gone because a split gave it away.
func (s *shard) prunable(name string) bool { return s.upgraded && s.gaveAway(name) }

// forgetDeleted drops from the model whatever need not have keys any more.
func (s *shard) forgetDeleted() {
	gone := func(numbered string, index uint64) bool {
		name := numbered[:len(numbered)-9]
		return s.deletedSince(name, index) || s.prunable(name)
	}
	maps.DeleteFunc(s.pending, func(k string, p *pending) bool { return gone(k, p.at.index) })
	maps.DeleteFunc(s.dead, func(k string, d *openLetter) bool { return gone(k, d.index) })
	maps.DeleteFunc(s.replies.answers, func(k string, a answerAt) bool { return gone(k, a.index) })
	maps.DeleteFunc(s.grains, func(name string, _ *grain) bool { return s.prunable(name) })
	maps.DeleteFunc(s.states, func(name string, _ *stored) bool { return s.prunable(name) })
}

// grainOf returns the grain that owns a key, or "".
func grainOf(k []byte) string {
	var before, after int
	switch rest := k[9:]; k[8] {
	case keyHead, keyState:
	case keySnap, keyDead:
		after = 9
	case keyPin:
		after = 10
	case keyReply:
		before, after = 8, 9
	case keyOutcome:
		before, after = 8, 10
	case keyTimer:
		if before, after = 1, 9; len(rest) > 0 && rest[0] == timersByDue {
			before = 9
		}
	default:
		return ""
	}
	if len(k) < 9+before+after {
		return ""
	}
	return string(k[9+before : len(k)-after])
}

// checkOwner reports a key that should have gone with its grain. It returns whether the key is still to be compared.
func (s *shard) checkOwner(k []byte) bool {
	switch name := grainOf(k); {
	case !s.upgraded || name == "":
	case s.prunable(name):
		if s.pruned && s.mine() {
			s.wrongKey(k, "belongs to another shard, although pruning is complete")
		}
		return false
	case s.inPart(name) && s.grains[name] == nil && !s.v.store.has(append(prefix(s.id, keyHead), name...)):
		s.wrongKey(k, "belongs to a grain that does not exist")
		return false
	}
	return true
}

// compareErasure checks that a pending erasure will remove only records of a deleted grain.
func (s *shard) compareErasure(k, rest []byte, c *cursor) {
	if len(rest) > 0 && rest[0] == replacementsByPlace {
		s.compareReplacement(k, c)
		return
	}
	through, at := c.number("last index to erase"), c.number("index or time")
	var name string
	switch {
	case len(rest) > 1 && rest[0] == erasuresByGrain:
		name = string(rest[1:])
	case len(rest) > 9 && rest[0] == erasuresByIndex:
		name, at = string(rest[9:]), binary.BigEndian.Uint64(rest[1:])
		if len(c.rest) > 0 && c.number("first replaced index") >= at {
			c.fail("the first replaced record does not precede the redaction")
		}
	default:
		c.fail("malformed erasure key")
	}
	switch {
	case !s.valueOf(k, c):
	case at <= s.erasedThrough || at > s.applied.index:
		s.wrongKey(k, "index %d is not between the completed erasures and the applied index", at)
	case !s.gaveAway(name) && !s.deletedSince(name, through) && through > s.removed:
		s.wrongKey(k, "would erase records up to index %d, but the grain was not deleted there", through)
	}
}
