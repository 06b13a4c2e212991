package segment

import "github.com/granary-dev/granary/internal/lru"

// Cache keeps the most recently used parts of segments in memory. It is safe for concurrent use.
type Cache struct {
	items    lru.Cache[cacheKey, any]
	capacity int64
}

type cacheKey struct {
	object    string
	checksum  uint64
	offset    int64
	decoded   bool
	selection Selection // of a block
}

const cacheItemOverhead = 256

// NewCache returns a cache that holds at most the given number of bytes.
func NewCache(bytes int64) *Cache {
	return &Cache{items: lru.New[cacheKey, any](bytes), capacity: bytes}
}

// Forget drops everything that is cached of an object.
func (c *Cache) Forget(object string) {
	c.items.DeleteFunc(func(key cacheKey) bool { return key.object == object })
}

func (c *Cache) get(key cacheKey) any { return c.items.Get(key) }

func (c *Cache) put(key cacheKey, value any, bytes int) {
	if size := int64(bytes) + cacheItemOverhead; size <= c.capacity/2 {
		c.items.Put(key, value, size)
	}
}
