// Package bytecache keeps short values for millions of keys without pointers, so that they cost the GC nothing.
package bytecache

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"
)

const (
	// A generation's chunks double in size, so that a small cache stays small.
	firstChunk, lastChunk = 1 << 10, 256 << 10
	// indexBytes is about what an entry takes in the index.
	indexBytes = 32
	// An entry has a header, its key, and the room for its value. The header has the sizes of the key, the value and
	// the room, in 4 bytes each.
	headerBytes = 12
)

// Cache has two generations. New and recently read entries are in the current one. The owner bounds the memory with
// [Cache.Trim]. The zero value is empty. It is not safe for concurrent use.
type Cache struct{ current, previous generation }

type generation struct {
	index  map[uint64]position // by the hash of a key; a collision displaces an entry
	chunks [][]byte
	bytes  int // of the chunks
}

type position struct{ chunk, offset uint32 }

// Get returns nil if the key has no value. The result is valid until the key's next Put.
func (c *Cache) Get(key []byte) []byte {
	hash := xxhash.Sum64(key)
	if _, value := c.current.find(hash, key); value != nil {
		return value
	}
	_, value := c.previous.find(hash, key)
	if value != nil {
		c.put(hash, key, value)
	}
	return value
}

// Put overwrites a value in place if it can, so that busy keys do not displace the others.
func (c *Cache) Put(key, value []byte) { c.put(xxhash.Sum64(key), key, value) }

func (c *Cache) put(hash uint64, key, value []byte) {
	header, room := c.current.find(hash, key)
	if room == nil {
		header, room = c.current.add(hash, key, len(value))
	} else if len(value) > cap(room) {
		header, room = c.current.add(hash, key, len(value)*3/2)
	}
	binary.LittleEndian.PutUint32(header[4:], uint32(copy(room[:len(value)], value)))
	delete(c.previous.index, hash) // it must not reappear if a collision displaces the new value
}

// Delete removes a key. Its memory is freed with its generation.
func (c *Cache) Delete(key []byte) {
	hash := xxhash.Sum64(key)
	delete(c.current.index, hash)
	delete(c.previous.index, hash)
}

// Age drops the previous generation, and starts a new one.
func (c *Cache) Age() { c.current, c.previous = generation{}, c.current }

// Trim ages the cache until it fits a size in bytes, with at most half of that in the current generation.
func (c *Cache) Trim(limit int) {
	for c.current.size() > limit/2 || c.Size() > limit {
		c.Age()
	}
}

// Size returns the memory of the cache in bytes.
func (c *Cache) Size() int { return c.current.size() + c.previous.size() }

func (g *generation) size() int { return g.bytes + indexBytes*len(g.index) }

// find returns nil if the generation lacks the key. The capacity of the value is its room.
func (g *generation) find(hash uint64, key []byte) (header, value []byte) {
	at, ok := g.index[hash]
	if !ok {
		return nil, nil
	}
	entry := g.chunks[at.chunk][at.offset:]
	start := headerBytes + binary.LittleEndian.Uint32(entry)
	if string(entry[headerBytes:start]) != string(key) {
		return nil, nil
	}
	return entry, entry[start : start+binary.LittleEndian.Uint32(entry[4:]) : start+binary.LittleEndian.Uint32(entry[8:])]
}

// add makes an entry with an empty value, and returns as find does.
func (g *generation) add(hash uint64, key []byte, room int) (header, value []byte) {
	size, last := headerBytes+len(key)+room, len(g.chunks)-1
	if last < 0 || size > cap(g.chunks[last])-len(g.chunks[last]) {
		chunk := make([]byte, 0, max(size, min(max(g.bytes, firstChunk), lastChunk)))
		g.chunks, g.bytes, last = append(g.chunks, chunk), g.bytes+cap(chunk), last+1
	}
	if g.index == nil {
		g.index = map[uint64]position{}
	}
	offset := len(g.chunks[last])
	g.index[hash] = position{uint32(last), uint32(offset)}
	g.chunks[last] = g.chunks[last][:offset+size]
	entry := g.chunks[last][offset:]
	binary.LittleEndian.PutUint32(entry, uint32(len(key)))
	binary.LittleEndian.PutUint32(entry[8:], uint32(room))
	start := headerBytes + copy(entry[headerBytes:], key)
	return entry, entry[start:start:size]
}
