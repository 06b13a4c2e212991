package persistence

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/pebbledb"
)

// passedGrain is a grain with records in a floor step.
type passedGrain struct {
	name      []byte
	gone      uint64          // its records up to this index were deleted or given away
	entries   []uint64        // with its records, from its last stateless record on
	last      SnapshotPointer // position of the last numbered record
	stateless SnapshotPointer // position of the last stateless record
}

// note takes the grain's next numbered record or snapshot chunk.
func (g *passedGrain) note(index uint64, r *entry.Record) {
	if r.Type.Numbered() {
		g.last = SnapshotPointer{r.Seq, index, r.Ordinal, r.Time}
	}
	if r.Stateless() {
		g.stateless, g.entries = g.last, g.entries[:0]
	}
	if n := len(g.entries); n == 0 || g.entries[n-1] != index {
		g.entries = append(g.entries, index)
	}
}

// pinStates replaces what earlier steps pinned of the grains' states. It goes in key order, so that three iterators
// serve all grains.
func (s *floorStep) pinStates() error {
	snaps, err := s.x.store.db.NewIter(nil)
	if err != nil {
		return err
	}
	defer snaps.Close()
	pins, err := s.x.store.db.NewIter(nil)
	if err != nil {
		return err
	}
	defer pins.Close()
	prefix := key(s.x.shard, keyState)
	s.states, err = s.x.store.db.NewIter(&pebble.IterOptions{LowerBound: prefix, UpperBound: successor(prefix)})
	if err != nil {
		return err
	}
	defer s.states.Close()
	s.states.First()
	maps.DeleteFunc(s.grains, func(name string, g *passedGrain) bool {
		next := s.x.Pins.covered[name]
		return len(g.entries) == 0 || next.Index > s.to && next.Seq > g.last.Seq
	})
	for _, name := range slices.Sorted(maps.Keys(s.grains)) {
		if err := s.pinState(snaps, pins, s.grains[name]); err != nil {
			return err
		}
	}
	return nil
}

func (s *floorStep) pinState(snaps, pins pebbledb.Iterator, g *passedGrain) error {
	x := s.x
	base, err := s.chooseBase(snaps, g)
	if err != nil {
		return err
	}
	if base.Index > s.to {
		x.Pins.covered[string(g.name)] = base
	} else if inHead, err := x.Heads.snapshot(g.name); err != nil {
		return err
	} else if inHead.present() {
		return s.keepOnlyHead(pins, g, base, inHead.at)
	}
	if base.Index != 0 {
		err = s.unpin(pins, pinKey(x.shard, g.name, pinState, 0), pinKey(x.shard, g.name, pinState, base.Index))
	}
	return errors.Join(err, s.pinFrom(base, g))
}

// keepOnlyHead removes the keys that the snapshot in a grain's head supersedes. listed is its last snap key, if any.
func (s *floorStep) keepOnlyHead(pins pebbledb.Iterator, g *passedGrain, listed, inHead SnapshotPointer) error {
	x := s.x
	if inHead.Index > s.to {
		x.Pins.covered[string(g.name)] = inHead
	}
	if listed.Index != 0 {
		x.remove(snapKey(x.shard, g.name, listed.Seq))
	}
	s.dropStoredState(g, inHead.Seq)
	return s.unpin(pins, pinKey(x.shard, g.name, pinLast, 0), pinKey(x.shard, g.name, pinReminder, 0))
}

func (s *floorStep) unpin(pins pebbledb.Iterator, lower, upper []byte) error {
	pins.SetBounds(lower, upper)
	for pins.First(); pins.Valid(); pins.Next() {
		s.x.remove(pins.Key())
	}
	return damage(pins.Error())
}

// chooseBase returns the grain's first snapshot above the new floor, or else its newest, and unlists the older ones.
func (s *floorStep) chooseBase(snaps pebbledb.Iterator, g *passedGrain) (base SnapshotPointer, err error) {
	x := s.x
	replace := func(newer SnapshotPointer) {
		if base.Index != 0 {
			x.remove(snapKey(x.shard, g.name, base.Seq))
		}
		base = newer
	}
	for ok := seekSnapshot(snaps, x.shard, g.name, 0); ok && base.Index <= s.to; ok = snaps.Next() {
		k, f := snaps.Key(), values{buf: snaps.Value()}
		replace(SnapshotPointer{binary.BigEndian.Uint64(k[len(k)-8:]), f.uv(), uint32(f.uv()), int64(f.uv())})
		if f.bad {
			return base, fmt.Errorf("snapshot index: %w", entry.ErrCorrupt)
		}
	}
	if g.stateless.Seq > base.Seq {
		replace(g.stateless)
		x.set(snapKey(x.shard, g.name, base.Seq), appendUvs(nil, base.Index, uint64(base.Ordinal), uint64(base.Time)))
	}
	return base, damage(snaps.Error())
}

// seekSnapshot moves an iterator to a grain's first stored snapshot from a seq on, and reports whether there is one.
func seekSnapshot(it pebbledb.Iterator, shard uint64, grain []byte, seq uint64) bool {
	it.SetBounds(snapKey(shard, grain, seq), snapKey(shard, grain, math.MaxUint64))
	return it.First()
}

// pinFrom pins a grain's records in the step from its base snapshot on.
func (s *floorStep) pinFrom(base SnapshotPointer, g *passedGrain) error {
	if g.last.Seq != 0 && g.last.Seq >= base.Seq {
		s.x.set(pinKey(s.x.shard, g.name, pinLast, 0), appendUvs(nil, g.last.Seq, uint64(g.last.Ordinal)))
	}
	first, _ := slices.BinarySearch(g.entries, base.Index)
	for _, index := range g.entries[first:] {
		records, err := s.recordsOf(g, index)
		if err != nil {
			return err
		}
		records = slices.DeleteFunc(records, func(r entry.Record) bool {
			return !r.Type.Numbered() && r.Type != entry.Snapshot || index == base.Index && r.Ordinal < base.Ordinal
		})
		if len(records) == 0 {
			return fmt.Errorf("index %d: %w: a listed snapshot is missing", index, entry.ErrCorrupt)
		}
		if r := &records[0]; r.Stateless() { // the event is not needed, even if the kind gets a state later
			*r = entry.Record{Type: entry.Snapshot, Ordinal: r.Ordinal, Kind: r.Kind, Key: r.Key, Seq: r.Seq,
				Time: r.Time, Snapshot: entry.SnapshotMeta{Chunk: 1, Chunks: 1, Digest: xxhash.Sum64(nil)}}
		} else if index == base.Index {
			s.dropStoredState(g, base.Seq)
		}
		s.pin(pinKey(s.x.shard, g.name, pinState, index), index, records...)
	}
	return nil
}

// dropStoredState removes a state key that a pinned snapshot makes redundant. A large state is then stored once, and
// does not stay behind when the grain's later states are small enough for its head.
func (s *floorStep) dropStoredState(g *passedGrain, upto uint64) {
	k := append(key(s.x.shard, keyState), g.name...)
	if s.states.Valid() && bytes.Compare(s.states.Key(), k) < 0 { // few grains have such a key, so most need no seek
		s.states.SeekGE(k)
	}
	if !s.states.Valid() || !bytes.Equal(s.states.Key(), k) { // an error is harmless, because the key is a cache
		return
	}
	if seq, n := binary.Uvarint(s.states.Value()); n > 0 && seq <= upto {
		s.x.remove(k)
	}
}

// recordsOf returns a grain's records in an entry of the step. They are valid until the next call.
func (s *floorStep) recordsOf(g *passedGrain, index uint64) (_ []entry.Record, err error) {
	if s.directories[index] == nil {
		if s.directories[index], err = entry.NewDirectory(s.entries[index]); err != nil {
			return nil, err
		}
	}
	kind, key := CutGrain(string(g.name))
	s.records, err = s.directories[index].Records(s.records[:0], "", kind, []byte(key))
	return s.records, err
}
