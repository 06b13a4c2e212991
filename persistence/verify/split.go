package verify

import (
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// half is a shard that was made of another one by a split. It has the same log up to there.
type half struct {
	shard, from uint64
	index       uint64 // of the split
	first       uint64 // hash of its grains
}

// descent is what the descent key of a shard says.
type descent struct {
	lineages    []half // of its first entries: shard, and in index the last one; oldest first
	first, last uint64 // hashes of its grains
	gave        uint64 // the newest shard that was made of a part of it
	there       bool
}

func readDescent(c *cursor) (d descent) {
	before := uint64(0)
	c.times("lineages", func() {
		h := half{shard: c.number("lineage"), index: c.number("last index of a lineage")}
		if h.index <= before {
			c.fail("lineage %d ends at index %d, after one that ends at %d", h.shard, h.index, before)
		}
		before = h.index
		d.lineages = append(d.lineages, h)
	})
	d.first, d.last, d.gave, d.there = c.fixed("first hash"), c.fixed("last hash"), c.number("newest child shard"), true
	return d
}

// readDescent reads the descent key of the shard. One that is damaged is reported where all keys are.
func (s *shard) readDescent() {
	s.first0, s.last0 = 0, math.MaxUint64
	if c, there := s.value(keyDescent); there {
		s.descent = readDescent(c)
		if c.err == nil && len(c.rest) != 0 {
			c.fail("%d bytes after the last field", len(c.rest))
		}
		s.descent.there = true
		if c.err != nil {
			s.descent = descent{there: true}
		}
	}
}

// lineageOf is the lineage that the entry at an index must have.
func (s *shard) lineageOf(index uint64) uint64 {
	for _, h := range s.descent.lineages {
		if index <= h.index {
			return h.shard
		}
	}
	return s.applied.lineage
}

// copied tells whether the entry that is read is that of another shard, which is checked there.
func (s *shard) copied() bool {
	n := len(s.descent.lineages)
	return n > 0 && s.index <= s.descent.lineages[n-1].index
}

// findHalves learns which shards were made by splits, from the logs of those here that had to do with one: of the others, this node may
// have nothing. What was to become a shard and is not is passed over: it is deleted when the node starts.
func (v *verifier) findHalves(beginning, all uint64) {
	v.beginning, v.all, v.unborn = beginning, all, map[uint64]bool{}
	for id := uint64(1); id <= all; id++ {
		s := &shard{v: v, id: id, part: 1}
		s.applied.lineage = id
		s.readApplied()
		if id > beginning && s.applied.index > 0 && s.applied.lineage != id {
			v.unborn[id] = true
			continue
		}
		if s.readDescent(); s.descent.there {
			s.findSplits()
		}
		known := slices.ContainsFunc(v.halves, func(h half) bool { return h.shard == id })
		if n := len(s.descent.lineages); n > 0 && !known { // the segment with the split is gone
			parent := s.descent.lineages[n-1]
			v.halves = append(v.halves, half{shard: id, from: parent.shard, index: parent.index, first: s.descent.first})
		}
	}
	slices.SortFunc(v.halves, func(a, b half) int { // a later split of a shard is below the ones before it
		if a.first > b.first {
			return -1
		}
		return 1
	})
}

// longestSplit is more than the value of an entry with a split takes.
const longestSplit = 300

// findSplits learns of the splits that the shard has applied. What cannot be read is told where all entries are.
func (s *shard) findSplits() {
	_ = s.reread(func(index uint64, f frame) bool {
		if index > s.applied.index || len(f.data) > longestSplit {
			return index < s.applied.index
		}
		_ = readEntry(f.data, func(h header) bool { return h.term == f.term && h.index == index }, func(r *record) bool {
			c := cursor{rest: r.payload}
			h := half{shard: c.number("new shard"), from: s.lineageOf(index), index: index}
			_, h.first, _ = c.fixed("first hash"), c.fixed("first hash of the new shard"), c.fixed("last hash")
			if r.kindOf == split && c.err == nil && !slices.ContainsFunc(s.v.halves, func(o half) bool { return o.shard == h.shard }) {
				s.v.halves = append(s.v.halves, h)
			}
			return true
		})
		return true
	})
}

// given is the split by which a shard gave a hash away, if it did.
func (v *verifier) given(shard, hash uint64) (half, bool) {
	for _, h := range v.halves {
		if h.from == shard && hash >= h.first {
			return h, true
		}
	}
	return half{}, false
}

// owner is the shard that has a grain now.
func (v *verifier) owner(grain string) uint64 {
	id, hash := owner(grain, v.beginning), xxhash.Sum64String(grain)
	for h, gave := v.given(id, hash); gave; h, gave = v.given(id, hash) {
		id = h.shard
	}
	return id
}

// elsewhere tells whether a shard was split off, and nothing here says of which grains: none of those that had to do with it is here.
func (v *verifier) elsewhere(shard uint64) bool {
	return v.several && shard > v.beginning && !slices.ContainsFunc(v.halves, func(h half) bool { return h.shard == shard })
}

// lacks tells whether other nodes hold a shard, or one that it was split off from and that sent and took in for it before.
func (v *verifier) lacks(shard uint64) bool {
	for {
		if v.sends.absent[shard] || v.several && shard > v.all || v.elsewhere(shard) {
			return true
		}
		i := slices.IndexFunc(v.halves, func(h half) bool { return h.shard == shard })
		if i < 0 {
			return false
		}
		shard = v.halves[i].from
	}
}

// owned tells whether a grain was of a shard when that wrote the entry at an index, as far as that is known here.
func (v *verifier) owned(grain string, shard, index uint64) bool {
	id, hash := owner(grain, v.beginning), xxhash.Sum64String(grain)
	for {
		h, gave := v.given(id, hash)
		if id == shard {
			return !gave || index <= h.index
		}
		if !gave {
			return v.elsewhere(shard)
		}
		id = h.shard
	}
}

// split takes in that the shard gave its upper half away, or is that half.
func (s *shard) split(r *record) {
	c := cursor{rest: r.payload}
	to, first, middle, last := c.number("new shard"), c.fixed("first hash"), c.fixed("first hash of the new shard"), c.fixed("last hash")
	switch {
	case c.err != nil || len(c.rest) != 0 || middle <= first || middle > last:
		s.at(r, "the split record does not define two halves")
		return
	case r.ordinal != 0 || r.kind != "":
		s.at(r, "the split record is not alone in its entry, or names a grain")
	case s.divided && (first != s.first0 || last != s.last0):
		s.at(r, "the split record expects hash range %016x to %016x, but the shard has %016x to %016x", first, last,
			s.first0, s.last0)
	}
	s.divided = true
	if s.lineageOf(s.index+1) == to {
		s.first0, s.last0, s.gave0 = middle, last, 0
	} else {
		s.first0, s.last0, s.gave0 = first, middle-1, to
	}
}

// compareDescent compares the descent key with the splits that the log has up to the applied index.
func (s *shard) compareDescent(k []byte, c *cursor) {
	d := readDescent(c)
	if !s.valueOf(k, c) {
		return
	}
	switch {
	case !s.divided:
		s.wrongKey(k, "the log up to the applied index %d has no split", s.applied.index)
	case d.first != s.first0 || d.last != s.last0:
		s.wrongKey(k, "hashes from %016x to %016x; the log up to the applied index %d implies %016x to %016x", d.first,
			d.last, s.applied.index, s.first0, s.last0)
	case d.gave != s.gave0:
		s.wrongKey(k, "the newest child shard is %d; the log up to the applied index %d implies %d", d.gave,
			s.applied.index, s.gave0)
	}
}

// missingDescent finds a shard that was split and does not say so: it would show grains that it does not have.
func (s *shard) missingDescent() {
	if s.divided && !s.descent.there {
		s.find(0, None, "descent", "is missing, though the log up to the applied index %d has a split", s.applied.index)
	}
}
