// Package memo shares the results of a pure function that is called very often with few different arguments.
package memo

import (
	"sync"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"
)

// maxResults bounds a table. A full one starts over.
const maxResults = 4096

// Table remembers results. It is safe for concurrent use, and a hit neither locks nor allocates.
type Table[V any] struct {
	compute func(key string) V
	results sync.Map // hash of the key to *result[V]
	misses  atomic.Int64
}

type result[V any] struct {
	key   string
	value V
}

// New returns an empty table for a function.
func New[V any](compute func(key string) V) *Table[V] { return &Table[V]{compute: compute} }

// Get returns the result for a key, which it does not retain. Callers share the result, and must not modify it.
func (t *Table[V]) Get(key []byte) V {
	hash := xxhash.Sum64(key)
	found, _ := t.results.Load(hash)
	if r, ok := found.(*result[V]); ok && r.key == string(key) {
		return r.value
	}
	r := &result[V]{key: string(key)}
	r.value = t.compute(r.key)
	misses := t.misses.Add(1)
	if misses%maxResults == 0 {
		t.results.Clear()
	}
	t.results.Store(hash, r)
	return r.value
}
