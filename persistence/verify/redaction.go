package verify

import (
	"encoding/binary"
	"slices"
)

const (
	// redactedExtension marks a replaced record, or a turn that may depend on one.
	redactedExtension = 22
	// redactedReason is why such a turn is not replayed.
	redactedReason = "an erasure has redacted the grain"
)

// redactions is what is known of the replaced records. The journal is read as it is stored, so a record may be the
// original although its copies are already replaced, or the reverse.
type redactions struct {
	// replacements has the excerpt of each pending replacement.
	replacements map[mark][]byte
	// redactedIDs has the marked records with an id. Their keys may have the hashes of the originals.
	redactedIDs map[mark]bool
	// lossyAt has, by grain, the index of the last marked record that may have lost a reminder's or a deferral's effect.
	lossyAt map[string]uint64
}

func (r *record) marked() bool { return slices.Contains(r.extensions, redactedExtension) }

func (s *shard) placeOf(r *record) mark { return mark{index: s.index, ordinal: r.ordinal} }

func (s *shard) replacementKey(at mark) []byte {
	k := slices.Concat(prefix(s.id, keyErasure), []byte{replacementsByPlace}, bigEndian(at.index))
	return binary.BigEndian.AppendUint32(k, at.ordinal)
}

// loadReplacements leaves the findings to compareReplacement.
func (s *shard) loadReplacements() {
	s.redactions = redactions{map[mark][]byte{}, map[mark]bool{}, map[string]uint64{}}
	s.eachKey(keyErasure, func(k []byte, c *cursor) {
		c.number("index of the redaction")
		if len(k) == 22 && k[9] == replacementsByPlace {
			at := mark{index: binary.BigEndian.Uint64(k[10:]), ordinal: binary.BigEndian.Uint32(k[18:])}
			s.replacements[at] = slices.Clone(c.rest)
		}
	})
}

// withReplacement calls fn with the pending replacement of a record, if it has one.
func (s *shard) withReplacement(r *record, fn func(*record)) {
	if excerpt := s.replacements[s.placeOf(r)]; excerpt != nil {
		(&cursor{rest: excerpt}).excerpt(func(_ uint64, with *record) { fn(with) })
	}
}

// eventHash returns the hash of an event in a record, or 0 if a redaction may have changed it or its copies.
func (s *shard) eventHash(r *record, event string, payload []byte) uint64 {
	if r.marked() || s.replacements[s.placeOf(r)] != nil {
		return 0
	}
	return bodyHash(event, payload)
}

// differ compares two results of eventHash.
func differ(a, b uint64) bool { return a != 0 && b != 0 && a != b }

// noteRedacted checks a record against its pending replacement, and notes what a replaced one may lack.
func (s *shard) noteRedacted(r *record) {
	s.withReplacement(r, func(with *record) {
		same := with.kindOf == r.kindOf && with.seq == r.seq && with.time == r.time && with.back == r.back &&
			grainKey(with.tenant, with.kind, with.key) == grainKey(r.tenant, r.kind, r.key) &&
			len(with.effects) == len(r.effects)
		if !same && s.mine() {
			s.wrongKey(s.replacementKey(s.placeOf(r)), "changes the type, grain, seq, time or number of effects of "+
				"record %d of index %d", r.ordinal, s.index)
		}
	})
	if !r.marked() {
		return
	}
	s.v.sends.partial[s.id] = true
	if slices.ContainsFunc(r.effects, effect.expired) {
		s.removed, s.lossyAt[grainKey(r.tenant, r.kind, r.key)] = s.index, s.index
	}
}

// redaction checks a redaction and its keys.
func (s *shard) redaction(r *record) {
	name, first := grainKey(r.tenant, r.kind, r.key), s.index
	isPending := s.mine() && s.index <= s.applied.index && s.index > s.erasedThrough
	c := cursor{rest: r.payload}
	c.times("replacements", func() {
		excerpt := cursor{rest: c.bytes("a replacement")}
		excerpt.excerpt(func(index uint64, with *record) {
			if index >= s.index || !with.marked() || grainKey(with.tenant, with.kind, with.key) != name {
				c.fail("record %d of index %d is not a marked, earlier record of the grain", with.ordinal, index)
			} else if isPending {
				s.require(s.replacementKey(mark{index: index, ordinal: with.ordinal}))
			}
			first = min(first, index)
			s.forgetEvents(name, index, with)
		})
		if excerpt.err != nil {
			c.fail("%w", excerpt.err)
		}
	})
	g, byRestore := s.grains[name], len(r.reason) > 0
	if g != nil && g.kind != nil && !g.kind.Stateless() && !s.gaveAway(name) && !byRestore {
		g.redacted = true
	}
	switch {
	case !s.mine():
	case c.err != nil:
		s.at(r, "redaction: %v", c.err)
	case len(c.rest) != 0 || first == s.index || r.ordinal != 0:
		s.at(r, "a redaction must be first in its entry, and consist of at least one replacement")
	default:
		s.requireErasure(r, name)
	}
}

// forgetEvents stops comparing the reminders and the dead letter of a replaced record with their later turns.
func (s *shard) forgetEvents(grain string, index uint64, with *record) {
	for _, e := range with.effects {
		if p := s.pending[timerName(grain, e.timer)]; p != nil && p.at.index == index {
			p.body = 0
		}
	}
	if d := s.dead[deadName(grain, with.seq)]; d != nil {
		d.body = 0
	}
}

// compareReplacement checks the key of a pending replacement.
func (s *shard) compareReplacement(k []byte, c *cursor) {
	at, name := c.number("index of the redaction"), ""
	c.excerpt(func(index uint64, r *record) {
		name = grainKey(r.tenant, r.kind, r.key)
		if index >= at || !r.marked() || !slices.Equal(k, s.replacementKey(mark{index: index, ordinal: r.ordinal})) {
			c.fail("holds no replacement for its record")
		}
	})
	switch {
	case !s.valueOf(k, c):
	case s.v.format < redactionFormat:
		s.wrongKey(k, "has a replacement, but the store has format %d", s.v.format)
	case !s.v.store.has(s.erasureIndexKey(at, name)):
		s.wrongKey(k, "has a replacement, but no redaction is pending at index %d", at)
	}
}
