package verify

import (
	"encoding/binary"

	"github.com/granary-dev/granary/persistence/segment"
)

// tiers is what a shard's keys say about its sealed history.
type tiers struct {
	upgraded              bool // the shard has the keys of store format 3
	start, floor          boundary
	pruned                bool
	sealed, erasedThrough uint64
	segments              []segment.Info
	// mayHaveGaps is set by a manifest change that removes a segment without replacing it.
	mayHaveGaps bool
}

// boundary is the state of the log after an entry.
type boundary struct{ index, term, lastData, digest uint64 }

func (c *cursor) boundary() boundary {
	return boundary{c.number("index"), c.number("term"), c.number("last data entry"), c.fixed("digest")}
}

func (c *cursor) segment() segment.Info {
	return segment.Info{Name: string(c.bytes("name")), Size: int64(c.number("size")), Checksum: c.number("checksum"),
		First: c.number("first index"), Last: c.number("last index"),
		MinTime: int64(c.number("first time")), MaxTime: int64(c.number("last time"))}
}

func (c *cursor) manifestChange() (erasedThrough uint64, removed, added int) {
	_, erasedThrough = c.number("version"), c.number("index of the completed erasures")
	c.times("removed segments", func() { c.bytes("name"); removed++ })
	c.times("added segments", func() { c.segment(); added++ })
	c.times("marks", func() { c.bytes("name of a mark"); c.number("mark") })
	return erasedThrough, removed, added
}

func (s *shard) readTiers() {
	if c, ok := s.value(keyFloor); ok {
		s.upgraded, s.floor, s.pruned = true, c.boundary(), c.octet("progress of pruning") != 0
		c.rest = nil // the next grain to prune
		s.whole(c, "floor")
	}
	if c, ok := s.value(keyLocal); ok {
		s.start, _, _ = c.boundary(), c.number("last event"), c.number("unsealed bytes")
		for len(c.rest) > 0 {
			c.number("replica id")
		}
		s.whole(c, "local")
	}
	if c, ok := s.value(keyManifest); ok {
		s.sealed = c.number("sealed index")
		s.erasedThrough, _, _ = c.manifestChange()
		s.whole(c, "manifest")
	}
	end := uint64(0)
	s.eachKey(keySegment, func(k []byte, c *cursor) {
		info := c.segment()
		if len(k) != 17 || binary.BigEndian.Uint64(k[9:]) != info.First || info.First <= end || info.Last < info.First {
			c.fail("indexes %d to %d do not fit the key or the previous segment", info.First, info.Last)
		}
		if s.whole(c, describeInShard(k)); c.err == nil {
			s.segments, end = append(s.segments, info), info.Last
		}
	})
}

// eachKey visits the shard's keys of one type. The comparison of all keys reports those that cannot be read.
func (s *shard) eachKey(kind byte, fn func(k []byte, value *cursor)) {
	_, _ = s.v.store.scan(s.v.ctx, prefix(s.id, kind), prefix(s.id, kind+1), func(k, v []byte) bool {
		fn(k, &cursor{rest: v})
		return true
	})
}

// maintenance checks the form of a manifest change, floor or prune record.
func (s *shard) maintenance(r *record) {
	c := &cursor{rest: r.payload}
	if r.kindOf == manifestChange {
		_, removed, added := c.manifestChange()
		s.mayHaveGaps = s.mayHaveGaps || removed > 0 && added == 0
	}
	if s.mine() && (r.ordinal != 0 || r.kind != "" || c.err != nil || len(c.rest) != 0) {
		s.at(r, "the %s record is malformed or not alone in its entry", recordNames[r.kindOf])
	}
}

// compareBoundaries checks the stored boundaries that lie after the current entry.
func (s *shard) compareBoundaries() {
	here := boundary{s.index, s.term, s.lastData, s.digest}
	compare := func(key string, b boundary) {
		if b.index == s.index && b != here && s.mine() && !s.cut {
			s.find(0, None, key, "holds %+v; the log implies %+v", b, here)
		}
	}
	compare("floor", s.floor)
	compare("local", s.start)
}

// compareManifest checks that the segments reach the local log.
func (s *shard) compareManifest() {
	if s.v.format < floorFormat {
		if s.upgraded {
			s.find(0, None, "floor", "exists in a store of format %d", s.v.format)
		}
		return
	}
	if s.start.index != s.applied.floor {
		s.find(0, None, "local", "the log starts after index %d, but applied says %d", s.start.index, s.applied.floor)
	}
	if max(s.applied.floor, s.erasedThrough) > s.floor.index || s.floor.index > s.sealed || s.sealed > s.applied.index {
		s.find(0, None, "manifest", "indexes out of order: truncated %d, erased %d, floor %d, sealed %d, applied %d",
			s.applied.floor, s.erasedThrough, s.floor.index, s.sealed, s.applied.index)
	}
	next := uint64(1)
	reach := func(first uint64) {
		if first > next && !s.mayHaveGaps {
			s.find(0, None, "manifest", "no segment holds indexes %d to %d", next, first-1)
		}
	}
	for _, info := range s.segments {
		reach(info.First)
		next = info.Last + 1
	}
	if reach(s.sealed + 1); next > s.sealed+1 {
		s.find(0, None, "manifest", "the segments end at index %d, after the sealed index %d", next-1, s.sealed)
	}
}
