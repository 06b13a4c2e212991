package actors

import (
	"iter"
	"math/bits"

	"github.com/cespare/xxhash/v2"
)

// residents are the activations of a shard, in the order of their eviction. Nothing is evicted while the pool has room.
// The policy is a variant of 2Q (Johnson and Shasha, VLDB 1994): grains that are used once pass through a queue, and
// cannot displace those that are reused (docs/adr/0007).
type residents struct {
	pool     *Pool
	count    int
	bytes    int64 // estimate
	queued   int64 // bytes in the queue
	reported int64 // bytes that the pool knows of

	queue ring // new grains, in the order of their loading
	known ring // reused grains, in the order of their last use
	brief ring // grains that leave as soon as they can
	// Grains of kinds with RarelyUsed, in the order of their last use.
	read, reused ring
}

const (
	// queueShare: under memory pressure, the queue shrinks to this fraction of a shard's bytes.
	queueShare = 8
	// headroomShare is the fraction of the pool that shards free for others, if they have grains beyond the horizon.
	headroomShare = 16
	// yieldAtOnce bounds the grains that one step examines on behalf of other shards.
	yieldAtOnce = 256
	// briefRecords is the most records that a brief grain replays for each use. A grain with more is cached.
	briefRecords = 8
)

// ring of activations; the oldest is ends.prev.
type ring struct{ ends activation }

func (r *ring) reset() { r.ends.next, r.ends.prev = &r.ends, &r.ends }

func (r *ring) push(a *activation) {
	a.ring = r
	a.prev, a.next = &r.ends, r.ends.next
	a.prev.next, a.next.prev = a, a
}

func (a *activation) unlink() { a.prev.next, a.next.prev = a.next, a.prev }

// oldestFirst visits all; the present one may be dropped.
func (r *ring) oldestFirst(yield func(*activation) bool) bool {
	for a := r.ends.prev; a != nil && a != &r.ends; {
		older := a
		a = a.prev
		if !yield(older) {
			return false
		}
	}
	return true
}

// reset forgets all activations and returns their memory to the pool.
func (r *residents) reset() {
	r.count, r.bytes, r.queued = 0, 0, 0
	for _, each := range r.rings() {
		each.reset()
	}
	r.report()
}

func (r *residents) rings() [5]*ring {
	return [...]*ring{&r.brief, &r.queue, &r.known, &r.read, &r.reused}
}

// leastRecent visits the grains that are ordered by their last use, oldest first. The present one may be dropped.
func (r *residents) leastRecent(yield func(*activation) bool) {
	next := [...]*activation{r.known.ends.prev, r.read.ends.prev, r.reused.ends.prev}
	for {
		oldest := -1
		for i, a := range next {
			if a.ring != nil && (oldest < 0 || a.touched < next[oldest].touched) { // the ends are in no ring
				oldest = i
			}
		}
		if oldest < 0 {
			return
		}
		a := next[oldest]
		next[oldest] = a.prev
		if !yield(a) {
			return
		}
	}
}

func (r *residents) report() {
	if r.bytes != r.reported {
		r.pool.used.Add(r.bytes - r.reported)
		r.reported = r.bytes
	}
}

// all visits each activation; the present one may be dropped.
func (r *residents) all() iter.Seq[*activation] {
	return func(yield func(*activation) bool) {
		for _, each := range r.rings() {
			if !each.oldestFirst(yield) {
				return
			}
		}
	}
}

// brief reports whether a grain leaves memory as soon as it can. See [grains.Kind.OneEvent].
func (a *activation) brief() bool { return a.state != nil && a.kind.OneEvent && a.seq <= briefRecords }

// add takes in an activation that was loaded, and reports whether it was evicted recently.
func (r *residents) add(a *activation) (reloaded bool) {
	r.count++
	r.bytes += a.bytes
	a.came = r.pool.loads.Add(1)
	a.touched = a.came
	if a.rare() {
		return r.addRare(a)
	}
	if a.brief() {
		r.brief.push(a)
		return false
	} else if r.pool.recentlyEvicted(a.nameHash()) {
		r.known.push(a)
		return true
	}
	r.queued += a.bytes
	r.queue.push(a)
	return false
}

// touch tells that a grain had a turn, or was read.
func (r *residents) touch(a *activation) {
	a.touched = r.pool.loads.Load()
	if a.ring != nil && a.ring != &r.queue && a.ring != &r.brief {
		r.move(a, a.ring)
	}
}

// grow changes the size of an activation, which need not be resident.
func (r *residents) grow(a *activation, n int64) {
	a.bytes += n
	if a.ring != nil {
		r.bytes += n
	}
	if a.ring == &r.queue {
		r.queued += n
	}
}

func (r *residents) remove(a *activation) {
	r.dequeue(a)
	r.count--
	r.bytes -= a.bytes
}

func (r *residents) dequeue(a *activation) {
	a.unlink()
	if a.ring == &r.queue {
		r.queued -= a.bytes
	}
	a.ring, a.prev, a.next = nil, nil, nil
}

func (r *residents) move(a *activation, to *ring) {
	r.dequeue(a)
	to.push(a)
}

func (r *residents) promote(a *activation) { r.move(a, &r.known) }

// trim evicts what the pool has no room for. evict removes a grain, or returns false if it must stay. The result
// reports whether another call would evict more.
func (r *residents) trim(evict func(*activation) bool) (more bool) {
	defer r.report() // afterwards, or other shards would evict for this one's excess too
	p := r.pool
	room := p.budget - (p.Used() - r.reported)
	if r.bytes <= room-p.budget/headroomShare {
		return false
	}
	remember := func(a *activation) bool {
		evicted := evict(a)
		if evicted {
			p.noteEviction(a.nameHash())
		}
		return evicted
	}
	more = r.yield(room-p.budget/headroomShare, remember)
	r.fit(room, remember)
	return more
}

// yield evicts grains that were last used before the horizon, down to a size.
func (r *residents) yield(size int64, evict func(*activation) bool) (more bool) {
	horizon, left, count, queued := r.pool.horizon.Load(), yieldAtOnce, r.count, r.queued
	r.queue.oldestFirst(func(a *activation) bool {
		if r.bytes <= size || a.came >= horizon || left == 0 {
			return false
		}
		if left--; a.touched < horizon {
			evict(a)
		} else {
			r.promote(a)
		}
		return true
	})
	r.leastRecent(func(a *activation) bool {
		if r.bytes <= size || a.touched >= horizon || left == 0 {
			return false
		}
		left--
		evict(a)
		return true
	})
	return left == 0 && (r.count < count || r.queued < queued)
}

// fit evicts the least valuable grains, down to a size.
func (r *residents) fit(size int64, evict func(*activation) bool) {
	now := r.pool.loads.Load()
	r.queue.oldestFirst(func(a *activation) bool {
		if r.bytes <= size || r.queued <= r.bytes/queueShare {
			return false
		}
		if 2*(a.touched-a.came) > now-a.came { // used in the second half of its stay
			r.promote(a)
		} else {
			evict(a)
		}
		return true
	})
	r.leastRecent(func(a *activation) bool {
		if r.bytes <= size {
			return false
		}
		if evict(a) {
			r.pool.raiseHorizon(a.touched)
		}
		return true
	})
	r.queue.oldestFirst(func(a *activation) bool {
		if r.bytes > size {
			evict(a)
		}
		return r.bytes > size
	})
}

// nameHash tells the grains of a shard apart.
func (a *activation) nameHash() uint64 {
	if a.hash == 0 {
		a.hash = bits.RotateLeft64(xxhash.Sum64String(a.name.Kind), 17) ^ xxhash.Sum64String(a.name.Key)
	}
	return a.hash
}
