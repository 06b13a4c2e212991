// Package lru provides a cache that is bounded in bytes and evicts the least recently used values.
package lru

import (
	"math"
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"
)

// Cache is safe for concurrent use. It is an interface so that only the package that calls [New] compiles it.
type Cache[K comparable, V any] interface {
	// ExpireIdle makes a new cache drop values that go unused for one to two such periods. An empty cache has no timer.
	ExpireIdle(period time.Duration) Cache[K, V]
	// Get returns the value of a key, or the zero value.
	Get(key K) (value V)
	// Put sets the value of a key. The size must be positive and include the key. One over the capacity empties the
	// cache.
	Put(key K, value V, size int64)
	// Delete removes the value of a key, if it has one.
	Delete(key K)
	// DeleteFunc removes the values of all matching keys.
	DeleteFunc(match func(K) bool)
	// Free returns the unused capacity.
	Free() int64
}

type cache[K comparable, V any] struct {
	mu    sync.Mutex
	free  int64
	items *simplelru.LRU[K, *item[V]]

	idle     time.Duration
	sweeps   uint64
	sweeping bool // a sweep is scheduled
}

type item[V any] struct {
	value V
	size  int64
	used  uint64 // the number of sweeps before its last use
}

// New returns a cache whose values have at most this total size.
func New[K comparable, V any](capacity int64) Cache[K, V] {
	c := &cache[K, V]{free: capacity}
	// The library limits only the number of values, and fails only if that limit is not positive.
	c.items, _ = simplelru.NewLRU(math.MaxInt, func(_ K, evicted *item[V]) { c.free += evicted.size })
	return c
}

func (c *cache[K, V]) ExpireIdle(period time.Duration) Cache[K, V] {
	c.idle = period
	return c
}

func (c *cache[K, V]) Get(key K) (value V) {
	c.mu.Lock()
	defer c.mu.Unlock()
	found, ok := c.items.Get(key)
	if !ok {
		return value
	}
	found.used = c.sweeps
	return found.value
}

func (c *cache[K, V]) Put(key K, value V, size int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.items.Remove(key)
	c.items.Add(key, &item[V]{value, size, c.sweeps})
	for c.free -= size; c.free < 0; {
		c.items.RemoveOldest()
	}
	if c.idle > 0 && !c.sweeping {
		c.sweeping = true
		time.AfterFunc(c.idle, c.sweep)
	}
}

func (c *cache[K, V]) sweep() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, oldest, ok := c.items.GetOldest(); ok && oldest.used < c.sweeps; _, oldest, ok = c.items.GetOldest() {
		c.items.RemoveOldest()
	}
	c.sweeps++
	c.sweeping = c.items.Len() > 0
	if c.sweeping {
		time.AfterFunc(c.idle, c.sweep)
	}
}

func (c *cache[K, V]) Delete(key K) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.items.Remove(key)
}

func (c *cache[K, V]) DeleteFunc(match func(K) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, key := range c.items.Keys() {
		if match(key) {
			c.items.Remove(key)
		}
	}
}

func (c *cache[K, V]) Free() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.free
}
