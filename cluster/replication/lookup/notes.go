package lookup

import (
	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/grains"
)

const (
	// generationBytes holds about 100,000 responses of a small app.
	generationBytes = 16 << 20
	// slotBytes is what a note takes in the index.
	slotBytes = 48
)

// notes has a few bytes for each of the recently called grains. Most are never read, so they hold no pointers and cost
// the GC nothing. When the current generation is full, the previous one is dropped.
type notes struct{ current, previous generation }

type generation struct {
	index map[uint64]slot // by the hash of a grain; a collision displaces a note
	data  []byte
}

// slot has the offsets of a grain's kind, its key, its note, the note's end, and the end of the room for it.
type slot struct{ kind, key, note, end, limit uint32 }

func hashOf(grain grains.Ref) uint64 {
	return 31*xxhash.Sum64String(grain.Kind) + xxhash.Sum64String(grain.Key)
}

func (g *generation) find(hash uint64, grain grains.Ref) (slot, bool) {
	s, ok := g.index[hash]
	return s, ok && string(g.data[s.key:s.note]) == grain.Key && string(g.data[s.kind:s.key]) == grain.Kind
}

func (g *generation) size() int { return len(g.data) + slotBytes*len(g.index) }

// get returns nil if there is no note. The result is valid until the next put.
func (n *notes) get(grain grains.Ref) []byte {
	hash := hashOf(grain)
	if s, ok := n.current.find(hash, grain); ok {
		return n.current.data[s.note:s.end]
	}
	s, ok := n.previous.find(hash, grain)
	if !ok {
		return nil
	}
	note := n.previous.data[s.note:s.end]
	n.put(grain, note)
	return note
}

// put overwrites a note in place if it can, so that busy grains do not displace the others.
func (n *notes) put(grain grains.Ref, note []byte) {
	hash := hashOf(grain)
	s, ok := n.current.find(hash, grain)
	if !ok {
		s = n.add(grain, len(note))
	} else if len(note) > int(s.limit-s.note) {
		s = n.add(grain, len(note)*3/2)
	}
	s.end = s.note + uint32(copy(n.current.data[s.note:s.limit], note))
	n.current.index[hash] = s
}

// add makes room for a note.
func (n *notes) add(grain grains.Ref, room int) (s slot) {
	g, size := &n.current, len(grain.Kind)+len(grain.Key)+room
	if g.size()+size > generationBytes {
		n.age()
	}
	if g.index == nil {
		g.index = map[uint64]slot{}
	}
	if needed := len(g.data) + size; needed > cap(g.data) { // append grows too slowly, and would copy more often
		g.data = append(make([]byte, 0, max(needed, min(2*needed, generationBytes))), g.data...)
	}
	s.kind = uint32(len(g.data))
	s.key = s.kind + uint32(len(grain.Kind))
	s.note = s.key + uint32(len(grain.Key))
	s.limit = s.note + uint32(room)
	g.data = append(append(g.data, grain.Kind...), grain.Key...)[:s.limit]
	return s
}

func (n *notes) age() { n.current, n.previous = generation{}, n.current }

func (n *notes) empty() bool { return n.current.size()+n.previous.size() == 0 }

// expireNotes schedules the removal of idle notes. The caller holds the lock.
func (r *Reader) expireNotes() {
	if r.expiring || r.cfg.CacheIdle == 0 || r.responses.empty() && r.recentCalls.empty() {
		return
	}
	r.expiring = true
	r.cfg.After(r.cfg.CacheIdle, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.responses.age()
		r.recentCalls.age()
		r.expiring = false
		r.expireNotes()
	})
}
