package routing

import (
	"cmp"
	"maps"
	"math/bits"
	"slices"

	"github.com/granary-dev/granary/persistence"
)

// Splits are shards that were split off, as a node hears of them: maybe of a later one first. A table takes them in order, so that each
// shard of it is known.
type Splits map[uint64]Origin

// Origin is which shard gave a half away.
type Origin struct {
	From uint64
	Half Half
}

// Take notes a split, and returns the table with all those that are known in order, and which those are.
func (s Splits) Take(t Table, from uint64, half Half) (Table, []Origin) {
	if half.Shard > uint64(t.Len()) {
		s[half.Shard] = Origin{from, half}
	}
	var taken []Origin
	for {
		next, ok := s[uint64(t.Len())+1]
		if !ok {
			return t, taken
		}
		delete(s, next.Half.Shard)
		t, taken = t.Split(next.From, next.Half), append(taken, next)
	}
}

// Table is the division of the hash ring: the shards that there were at the beginning own equal parts of it, in order, and have
// given some of it to those that were split off since. It is immutable.
type Table struct {
	n, all int // shards at the beginning, and now
	shift  uint
	halves map[uint64][]Half // that a shard gave away, the last hashes first; nil: none did
}

// Half is what a shard gave away when it was split.
type Half struct {
	// Shard that has the hashes from Middle on, up to where the next half begins.
	Shard, Middle uint64
	// Index of the split in the journals of both: up to there they are the same.
	Index uint64
}

// NewTable returns the table of n shards; n is a power of two.
func NewTable(n int) Table {
	return Table{n: n, all: n, shift: uint(64 - bits.TrailingZeros(uint(n)))}
}

// Split returns the table in which a shard has given a half away, which is the next shard.
func (t Table) Split(from uint64, h Half) Table {
	halves := maps.Clone(t.halves)
	if halves == nil {
		halves = map[uint64][]Half{}
	}
	halves[from] = append(slices.Clip(halves[from]), h)
	slices.SortFunc(halves[from], func(a, b Half) int { return cmp.Compare(b.Middle, a.Middle) })
	t.halves, t.all = halves, t.all+1
	return t
}

// Len is the number of shards. Their ids are 1 to Len.
func (t Table) Len() int { return t.all }

// Beginning is how many shards there were at first.
func (t Table) Beginning() int { return t.n }

// Divided tells whether any shard was split.
func (t Table) Divided() bool { return t.halves != nil }

// Of is the id of the shard that owns a hash.
func (t Table) Of(hash uint64) uint64 {
	id := hash>>t.shift + 1
	for halves := t.halves[id]; len(halves) > 0; {
		if hash < halves[0].Middle {
			halves = halves[1:]
			continue
		}
		id = halves[0].Shard
		halves = t.halves[id]
	}
	return id
}

// Shard is the id of the shard that owns a grain.
func (t Table) Shard(tenant, kind, key string) uint64 {
	return t.Of(persistence.GrainHash(tenant, kind, key))
}

// ShardOf is [Table.Shard] for a key in bytes.
func (t Table) ShardOf(tenant, kind string, key []byte) uint64 {
	return t.Of(persistence.GrainHash(tenant, kind, key))
}

// Parent is the shard that another one was split off from; false for one that was there from the beginning.
func (t Table) Parent(shard uint64) (from uint64, half Half, ok bool) {
	for from, halves := range t.halves {
		for _, h := range halves {
			if h.Shard == shard {
				return from, h, true
			}
		}
	}
	return 0, Half{}, false
}

// Range is the first and the last hash that a shard owns.
func (t Table) Range(shard uint64) (first, last uint64) {
	first, last = (shard-1)<<t.shift, t.end(shard)
	if _, half, ok := t.Parent(shard); ok {
		first = half.Middle
	}
	if halves := t.halves[shard]; len(halves) > 0 {
		last = halves[len(halves)-1].Middle - 1
	}
	return first, last
}

// end is the last hash that a shard had at first.
func (t Table) end(shard uint64) uint64 {
	from, half, ok := t.Parent(shard)
	if !ok {
		return shard<<t.shift - 1 // 2^64 is 0, and so the last one
	}
	halves := t.halves[from]
	if i := slices.Index(halves, half); i > 0 {
		return halves[i-1].Middle - 1
	}
	return t.end(from)
}

// Hash is the place of a grain on the hash ring.
func Hash(kind string, key []byte) uint64 { return persistence.GrainHash("", kind, key) }
