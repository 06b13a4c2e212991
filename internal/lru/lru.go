// Package lru provides a cache that is bounded in bytes and evicts the least recently used values.
package lru

import (
	"container/list"
	"sync"
	"time"
)

// Cache is safe for concurrent use.
type Cache[K comparable, V any] struct {
	mu      sync.Mutex
	free    int64
	items   map[K]*list.Element
	recency list.List

	idle     time.Duration
	sweeps   uint64
	sweeping bool // a sweep is scheduled
}

type item[K comparable, V any] struct {
	key   K
	value V
	size  int64
	used  uint64 // the number of sweeps before its last use
}

// New returns a cache whose values have at most this total size.
func New[K comparable, V any](capacity int64) *Cache[K, V] {
	return &Cache[K, V]{free: capacity, items: map[K]*list.Element{}}
}

// ExpireIdle makes a new cache drop values that go unused for one to two such periods. An empty cache has no timer.
func (c *Cache[K, V]) ExpireIdle(period time.Duration) *Cache[K, V] {
	c.idle = period
	return c
}

// Get returns the value of a key, or the zero value.
func (c *Cache[K, V]) Get(key K) (value V) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.items[key]
	if e == nil {
		return value
	}
	c.recency.MoveToFront(e)
	found := e.Value.(*item[K, V])
	found.used = c.sweeps
	return found.value
}

// Put sets the value of a key. The size must be positive and include the key. One over the capacity empties the cache.
func (c *Cache[K, V]) Put(key K, value V, size int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.evict(c.items[key])
	c.items[key] = c.recency.PushFront(&item[K, V]{key, value, size, c.sweeps})
	for c.free -= size; c.free < 0; {
		c.evict(c.recency.Back())
	}
	if c.idle > 0 && !c.sweeping {
		c.sweeping = true
		time.AfterFunc(c.idle, c.sweep)
	}
}

func (c *Cache[K, V]) sweep() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for e := c.recency.Back(); e != nil && e.Value.(*item[K, V]).used < c.sweeps; e = c.recency.Back() {
		c.evict(e)
	}
	c.sweeps++
	if c.sweeping = len(c.items) > 0; c.sweeping {
		time.AfterFunc(c.idle, c.sweep)
	}
}

// Delete removes the value of a key, if it has one.
func (c *Cache[K, V]) Delete(key K) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.evict(c.items[key])
}

// DeleteFunc removes the values of all matching keys.
func (c *Cache[K, V]) DeleteFunc(match func(K) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, e := range c.items {
		if match(key) {
			c.evict(e)
		}
	}
}

// Free returns the unused capacity.
func (c *Cache[K, V]) Free() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.free
}

func (c *Cache[K, V]) evict(e *list.Element) {
	if e != nil {
		evicted := c.recency.Remove(e).(*item[K, V])
		delete(c.items, evicted.key)
		c.free += evicted.size
	}
}
