package persistence

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/pebbledb"
)

// descent is what splits made of a shard: of which lineages the first entries of its log are, and which grains are left to
// it. A shard that had nothing to do with a split has the zero value, and no key for it.
type descent struct {
	before []ancestor // oldest first
	// first and last hash of its grains, if it was split or made by a split; else all that are asked for are its own
	divided     bool
	first, last uint64
	gave        uint64 // the newest shard that was made of a part of it; 0: none
}

// ancestor is the lineage of the entries behind those of the ancestor before it, up to the index last.
type ancestor struct{ lineage, last uint64 }

// lineageOf is the lineage of the entry at an index, where the newest ones are of a lineage.
func (d *descent) lineageOf(index, newest uint64) uint64 {
	for _, a := range d.before {
		if index <= a.last {
			return a.lineage
		}
	}
	return newest
}

// owns tells whether a grain (in the form of [AppendGrain]) is of the shard.
func (d *descent) owns(hash uint64) bool { return !d.divided || hash >= d.first && hash <= d.last }

func (d *descent) append(v []byte) []byte {
	v = appendUvs(v, uint64(len(d.before)))
	for _, a := range d.before {
		v = appendUvs(v, a.lineage, a.last)
	}
	return appendUvs(binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(v, d.first), d.last), d.gave)
}

func decodeDescent(v []byte) (d descent, err error) {
	f := values{buf: v}
	last := uint64(0)
	for n := f.uv(); n > 0 && !f.bad; n-- {
		a := ancestor{f.uv(), f.uv()}
		f.bad = f.bad || a.last <= last
		last = a.last
		d.before = append(d.before, a)
	}
	d.divided, d.first, d.last, d.gave = true, f.fixed64(), f.fixed64(), f.uv()
	if f.bad || len(f.buf) != 0 || d.first > d.last {
		return descent{}, fmt.Errorf("split ancestry: %w", entry.ErrCorrupt)
	}
	return d, nil
}

func (s *Store) loadDescent(shard uint64) (descent, error) {
	v, err := s.get(key(shard, keyDescent))
	if err != nil || v == nil {
		return descent{}, err
	}
	return decodeDescent(v)
}

// Splits is the descent key: which grains the shard owns, and the lineage of each entry in its log. A split leaves the
// keys of the other half in the store until prune records remove them, so a family that lists keys must filter them
// with [Splits.Owns].
type Splits struct {
	*core
	descent descent
}

// Owns tells whether a grain (in the form of [AppendGrain]) is of the shard as of the entries applied. What is stored of a
// grain that went to another shard is not shown, and stays until it is pruned.
func (x *Splits) Owns(grain []byte) bool {
	return !x.descent.divided || x.descent.owns(xxhash.Sum64(grain))
}

func (x *Splits) owns(grain string) bool {
	return !x.descent.divided || x.descent.owns(xxhash.Sum64String(grain))
}

// Range is the first and the last hash of the shard's grains; all of them as long as no split concerned it, for then the
// table says it.
func (x *Splits) Range() (first, last uint64) {
	if !x.descent.divided {
		return 0, math.MaxUint64
	}
	return x.descent.first, x.descent.last
}

// Divided tells whether a split concerned the shard, so that [Splits.Range] is its own.
func (x *Splits) Divided() bool { return x.descent.divided }

// Gave is the newest shard that was made of a part of this one; 0: none.
func (x *Splits) Gave() uint64 { return x.descent.gave }

// apply applies a split record, and reports whether this shard gets the upper half. That shard reads the entry as the
// end of what it has in common with the other, and has a lineage of its own from there on.
func (x *Splits) apply(index uint64, r *entry.Record) (upper bool, err error) {
	d, err := entry.ReadDivision(r.Payload)
	if err != nil {
		return false, err
	}
	if own := &x.descent; own.divided && (own.first != d.First || own.last != d.Last) {
		return false, fmt.Errorf(
			"%w: the shard has hash range %016x to %016x, but the split record expects %016x to %016x",
			entry.ErrCorrupt, own.first, own.last, d.First, d.Last)
	}
	next := descent{before: x.descent.before, divided: true, first: d.First, last: d.Middle - 1, gave: d.Shard}
	if d.Shard == x.shard {
		next.gave = 0
		next.before = append(slices.Clip(next.before), ancestor{x.at.lineage, index})
		next.first, next.last = d.Middle, d.Last
		x.at.lineage = d.Shard
	}
	x.descent, x.floor = next, floorState{Boundary: x.floor.Boundary} // pruning starts over
	return d.Shard == x.shard, nil
}

func (x *Splits) write(b pebbledb.Batch) {
	if x.descent.divided {
		mustWrite(b.Set(key(x.shard, keyDescent), x.descent.append(x.valueBuf[:0]), nil))
	}
}

// Parent is the shard that this one was split off from, and the index of the split; false where it was there from the beginning.
func (x *Splits) Parent() (shard, index uint64, ok bool) {
	if n := len(x.descent.before); n > 0 {
		a := x.descent.before[n-1]
		return a.lineage, a.last, true
	}
	return 0, 0, false
}

// LineageOf is the lineage of the entry at an index: that of the shard which it was made for.
func (x *Splits) LineageOf(index uint64) uint64 { return x.descent.lineageOf(index, x.at.lineage) }
