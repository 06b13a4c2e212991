package persistence

import (
	"bytes"
	"slices"

	"github.com/granary-dev/granary/internal/bytecache"
)

// headCache has stored heads that hold a snapshot.
//
// Invariant: a value equals that of its head key. Only a checkpoint changes those while an [Index] is open.
type headCache struct {
	kinds  []string
	values bytecache.Cache
}

// note takes the next value of a head key, or nil unless that has a snapshot.
func (c *headCache) note(grain, value []byte) {
	kind, _, _ := bytes.Cut(bytes.TrimPrefix(grain, []byte{0}), []byte{0})
	switch {
	case !slices.Contains(c.kinds, string(kind)):
	case value == nil:
		c.values.Delete(grain)
	default:
		c.values.Put(grain, value)
	}
}

// Cache empties the cache of heads, and names the kinds whose heads it keeps from now on.
func (x *Heads) Cache(kinds []string) { x.cache = headCache{kinds: kinds} }

// TrimCache limits the cache of heads to a size in bytes.
func (x *Heads) TrimCache(limit int) { x.cache.values.Trim(limit) }

// stored returns a copy of the value of a head key, or nil.
func (x *Heads) stored(grain []byte, changed bool) ([]byte, error) {
	if x.filter.lacks(grain) {
		return nil, nil
	}
	if v := x.cache.values.Get(grain); v != nil {
		return slices.Clone(v), nil
	}
	x.Lookups++
	x.keyBuf = append(appendPrefix(x.keyBuf[:0], x.shard, keyHead), grain...)
	v, err := x.store.get(x.keyBuf)
	if err == nil && v == nil && !changed {
		x.miss()
	}
	return v, err
}
