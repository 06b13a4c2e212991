package actors

import (
	"iter"
	"math/bits"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// residents are the activations of a shard, and the order in which they leave memory. While half of the budget is enough, none
// leaves. Where it is not, most that come do not come back before long, and each that stays costs the garbage collector more than it
// saves. From then on who comes goes through a queue that may hold an eighth of the budget. Who is still busy at its end, or comes back
// soon, stays as long as there is room, unless it is left alone while many others come. That is the 2Q of Johnson and Shasha
// (VLDB 1994), but for its beginning and its end (docs/adr/0007).
type residents struct {
	budget int64
	count  int
	bytes  int64 // estimate, with what is being loaded
	queued int64 // of those in the queue
	many   bool  // half of the budget was not enough, once

	queue ring // in the order in which they came
	known ring // who was busy or came back; the one touched last first

	loads  uint64      // ever: the clock by which one is left alone
	before uint64      // loads when some left last
	left   [][4]uint32 // who left the queue, by hash; in each place the last four
}

const (
	// queueShare of the budget is for grains that came for the first time in a while.
	queueShare = 8
	// leaveAtOnce is how many more leave in one step than came, while there is room: there are many the first time.
	leaveAtOnce = 64
)

// ring of activations; the oldest is ends.prev.
type ring struct{ ends activation }

func (r *ring) reset() { r.ends.next, r.ends.prev = &r.ends, &r.ends }

func (r *ring) push(a *activation) {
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

func (r *residents) reset(budget int64) {
	r.budget, r.count, r.bytes, r.queued, r.many = budget, 0, 0, 0, false
	r.queue.reset()
	r.known.reset()
}

// all visits each activation; the present one may be dropped.
func (r *residents) all() iter.Seq[*activation] {
	return func(yield func(*activation) bool) { _ = r.queue.oldestFirst(yield) && r.known.oldestFirst(yield) }
}

// memory of who left, in loads: two to four times as many as the budget has room for grains, and four million at most.
func (r *residents) memory() uint64 {
	return 2 << min(21, max(1, bits.Len64(uint64(r.budget/overhead))))
}

// add takes in one that was loaded.
func (r *residents) add(a *activation) {
	r.count++
	r.loads++
	a.came, a.touched = r.loads, r.loads
	if len(r.left) > 0 {
		if last, mark := r.mark(a); slices.Contains(last[:], mark) {
			r.known.push(a)
			return
		}
	}
	a.queued = true
	r.queued += a.bytes
	r.queue.push(a)
}

// mark is where it is noted that a grain left the queue, and what is noted.
func (r *residents) mark(a *activation) (last *[4]uint32, mark uint32) {
	h := a.nameHash()
	return &r.left[h%uint64(len(r.left))], uint32(h>>32) | 1
}

// touch tells that a grain had a turn, or was read.
func (r *residents) touch(a *activation) {
	a.touched = r.loads
	if !a.queued {
		a.unlink()
		r.known.push(a)
	}
}

func (r *residents) grow(a *activation, n int64) {
	a.bytes += n
	r.bytes += n
	if a.queued {
		r.queued += n
	}
}

// remove forgets one.
func (r *residents) remove(a *activation) {
	a.unlink()
	r.count--
	r.bytes -= a.bytes
	if !a.queued {
		return
	}
	r.queued -= a.bytes
	if !r.many {
		return
	}
	if r.left == nil {
		r.left = make([][4]uint32, r.memory()/4)
	}
	last, mark := r.mark(a)
	*last = [4]uint32{mark, last[0], last[1], last[2]}
}

// trim calls leave for each grain that is to leave, for as long as some are. One that leave does not remove stays.
func (r *residents) trim(leave func(*activation)) {
	r.many = r.many || r.bytes > r.budget/2
	if !r.many {
		return
	}
	n := leaveAtOnce + int(r.loads-r.before)
	r.before = r.loads
	r.queue.oldestFirst(func(a *activation) bool {
		n--
		if r.queued <= r.budget/queueShare || n < 0 && r.bytes <= r.budget {
			return false
		}
		if 2*(a.touched-a.came) < r.loads-a.came { // not touched in the second half of its way
			leave(a)
			return true
		}
		a.queued = false
		r.queued -= a.bytes
		a.unlink()
		r.known.push(a)
		return true
	})
	n = leaveAtOnce // all that were busy while nobody came are left alone from the same load on
	r.known.oldestFirst(func(a *activation) bool {
		n--
		if r.bytes <= r.budget && (n < 0 || r.loads-a.touched <= r.memory()) {
			return false
		}
		leave(a)
		return true
	})
}

// nameHash tells the grains of a shard apart.
func (a *activation) nameHash() uint64 {
	if a.hash == 0 {
		a.hash = bits.RotateLeft64(xxhash.Sum64String(a.name.Kind), 17) ^ xxhash.Sum64String(a.name.Key)
	}
	return a.hash
}
