package verify

import (
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// Extensions of head snapshots, and the byte that starts one in a head.
const (
	headExtension, coveredExtension, spillExtension = 12, 14, 16

	snapshotTag = 0
)

// headModel is what the log says of the snapshot in a grain's head.
type headModel struct {
	inHead      uint64 // the sum of that snapshot, or 0
	lastOrdinal uint32
	// covered says that the last record has promised a head snapshot, and exclusive that it may be an exclusive one.
	covered, exclusive bool
}

// lastRecordAt is the data of headExtension.
type lastRecordAt struct{ flags, back, age, ordinal uint64 }

func (c *cursor) lastRecordAt() lastRecordAt {
	return lastRecordAt{c.number("flags"), c.number("distance"), c.number("age"), c.number("ordinal")}
}

func (at lastRecordAt) sum(ordinal, logic uint64, state []byte) uint64 {
	return sum(at.flags, at.back, at.age, at.ordinal, ordinal, logic, xxhash.Sum64(state)) | 1
}

// overwriteHead checks that a numbered record does not lose the snapshot in its grain's head.
func (g *grain) overwriteHead(s *shard, r *record) {
	if g.covered && g.entry > s.removed {
		s.at(r, "no head snapshot follows the covered record with seq %d", g.seq)
	}
	covered, spills := slices.Contains(r.extensions, coveredExtension), slices.Contains(r.extensions, spillExtension)
	switch {
	case g.inHead == 0 || covered || r.kindOf == tombstone:
	case spills:
		g.listLastSnapshot()
	default:
		s.at(r, "overwrites the head snapshot at seq %d without spilling it", g.seq)
	}
	exclusive := covered && (g.inHead != 0 || r.seq == 1 || g.resumed)
	g.headModel = headModel{lastOrdinal: r.ordinal, covered: covered, exclusive: exclusive}
}

// listLastSnapshot expects a snap key for the newest snapshot. It replaces the key of another one at the same seq.
func (g *grain) listLastSnapshot() {
	last := len(g.snapshots) - 1
	g.snapshots[last].unlisted = false
	if last > 0 && g.snapshots[last-1].seq == g.snapshots[last].seq {
		g.snapshots = slices.Delete(g.snapshots, last-1, last)
	}
}

// takeHeadSnapshot takes the first chunk of a snapshot, and reports whether it belongs in the head.
func (g *grain) takeHeadSnapshot(s *shard, r *record) bool {
	i := slices.Index(r.extensions, headExtension)
	if i < 0 {
		return false
	}
	c := cursor{rest: r.extensionPayload[i]}
	at := c.lastRecordAt()
	want := lastRecordAt{at.flags, s.index - g.entry, uint64(r.time - g.time), uint64(g.lastOrdinal)}
	switch {
	case c.err != nil:
		s.at(r, "head snapshot: %v", c.err)
	case g.unplaced():
	case at != want:
		s.at(r, "the head snapshot does not locate the record with seq %d", g.seq)
	case at.flags != 0 && !g.exclusive:
		s.at(r, "the head snapshot is exclusive, but supersedes other keys")
	}
	g.inHead, g.covered = at.sum(uint64(r.ordinal), r.logic, r.payload), false
	return true
}

// compareHeadSnapshot checks the snapshot in a head, whose last record is at an index. g may be nil.
func (s *shard) compareHeadSnapshot(k []byte, c *cursor, index uint64, g *grain) {
	c.octet("tag")
	at, ordinal, logic := c.lastRecordAt(), c.number("ordinal"), c.number("logic version")
	switch {
	case c.err != nil || len(c.rest) < 4:
		s.wrongKey(k, "the snapshot is truncated")
	case binary.LittleEndian.Uint32(c.rest) != uint32(xxhash.Sum64(c.rest[4:])):
		s.wrongKey(k, "the snapshot does not match its checksum")
	case s.v.format < headSnapshotFormat:
		s.wrongKey(k, "has a snapshot, but the store has format %d", s.v.format)
	case g == nil || g.inHead == 0 && index+at.back <= s.removed:
	case g.inHead != at.sum(ordinal, logic, c.rest[4:]):
		s.wrongKey(k, "the snapshot differs from the log up to the applied index %d", s.applied.index)
	}
}
