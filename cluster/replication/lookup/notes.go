package lookup

import (
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/bytecache"
)

// generationBytes holds about 100,000 responses of a small app.
const generationBytes = 16 << 20

// notes has a few bytes for each of the recently called grains. Most are never read.
type notes struct {
	bytecache.Cache
	key []byte
}

func (n *notes) keyOf(grain grains.Ref) []byte {
	n.key = append(append(append(n.key[:0], grain.Kind...), 0), grain.Key...)
	return n.key
}

// get returns nil if there is no note. The result is valid until the next put.
func (n *notes) get(grain grains.Ref) []byte { return n.Get(n.keyOf(grain)) }

func (n *notes) put(grain grains.Ref, note []byte) {
	n.Put(n.keyOf(grain), note)
	n.Trim(2 * generationBytes)
}

func (n *notes) empty() bool { return n.Size() == 0 }

// expireNotes schedules the removal of idle notes. The caller holds the lock.
func (r *Reader) expireNotes() {
	if r.expiring || r.cfg.CacheIdle == 0 || r.responses.empty() && r.recentCalls.empty() {
		return
	}
	r.expiring = true
	r.cfg.After(r.cfg.CacheIdle, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.responses.Age()
		r.recentCalls.Age()
		r.expiring = false
		r.expireNotes()
	})
}
