package segment

import (
	"container/list"
	"sync"
)

// Cache keeps the most recently used parts of segments in memory. It is safe for concurrent use.
type Cache struct {
	mu       sync.Mutex
	capacity int64
	stats    CacheStats
	items    map[cacheKey]*list.Element
	recency  list.List
}

// CacheStats are a cache's size and counters.
type CacheStats struct{ Bytes, Hits, Misses int64 }

type cacheKey struct {
	object    string
	checksum  uint64
	offset    int64
	decoded   bool
	selection Selection // of a block
}

type cacheItem struct {
	key   cacheKey
	value any
	size  int64
}

const cacheItemOverhead = 256

// NewCache returns a cache that holds at most the given number of bytes.
func NewCache(bytes int64) *Cache {
	return &Cache{capacity: bytes, items: map[cacheKey]*list.Element{}}
}

// Stats returns the current size and counters.
func (c *Cache) Stats() CacheStats {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stats
}

// Forget drops everything that is cached of an object.
func (c *Cache) Forget(object string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, e := range c.items {
		if key.object == object {
			c.evict(e)
		}
	}
}

func (c *Cache) get(key cacheKey) any {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.items[key]
	if e == nil {
		c.stats.Misses++
		return nil
	}
	c.stats.Hits++
	c.recency.MoveToFront(e)
	return e.Value.(cacheItem).value
}

func (c *Cache) put(key cacheKey, value any, bytes int) {
	size := int64(bytes) + cacheItemOverhead
	if size > c.capacity/2 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.items[key]; e != nil {
		c.evict(e)
	}
	c.items[key] = c.recency.PushFront(cacheItem{key, value, size})
	for c.stats.Bytes += size; c.stats.Bytes > c.capacity; {
		c.evict(c.recency.Back())
	}
}

func (c *Cache) evict(e *list.Element) {
	item := c.recency.Remove(e).(cacheItem)
	delete(c.items, item.key)
	c.stats.Bytes -= item.size
}
