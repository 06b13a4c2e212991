// Package align merges lanes of messages by event time.
//
// Invariant: the messages of a lane keep their order, whatever their times.
package align

import (
	"cmp"
	"container/heap"
	"iter"
	"slices"
)

// Order is the order in which messages were published.
type Order struct {
	// Published is in Unix microseconds, as are all times here. It is the same for all messages of a batch.
	Published int64
	// Index and Rank order the messages that were published at the same time.
	Index, Rank uint64
}

// Compare returns a negative number if o is first, and a positive one if other is.
func (o Order) Compare(other Order) int {
	return cmp.Or(cmp.Compare(o.Published, other.Published), cmp.Compare(o.Index, other.Index),
		cmp.Compare(o.Rank, other.Rank))
}

// Item is a message with its event time.
type Item[T any] struct {
	Order
	// Time is negative for a message without an event, which waits only for its own lane.
	Time  int64
	Value T
}

// time corrects a timestamp from the future: no event happens after its publication.
func (i *Item[T]) time() int64 { return min(i.Time, i.Published) }

// Trail remembers the last two times of a sequence.
type Trail [2]int64

// Add appends a time, unless it is negative.
func (t *Trail) Add(time int64) {
	if time >= 0 {
		t[0], t[1] = t[1], time
	}
}

// Reached returns a time that the sequence has reached even if one timestamp is wrong, or 0.
func (t *Trail) Reached() int64 { return min(t[0], t[1]) }

// Lane holds the next messages of a sequence that is expected to be in time order, such as a Kafka partition.
type Lane[T any] struct {
	Items []Item[T]
	// Open means that further messages exist. The other lanes wait for them, except with the messages that were
	// published before OpenSince.
	Open      bool
	OpenSince int64
	// Trail has the times of the removed messages.
	Trail Trail
}

// Pop removes the first message.
func (l *Lane[T]) Pop() {
	l.Trail.Add(l.Items[0].time())
	l.Items[0] = Item[T]{}
	l.Items = l.Items[1:]
}

// lookAhead is the number of successors that can outvote a timestamp.
const lookAhead = 16

// due returns the time at which an item is merged. A timestamp that is ahead of its successors would delay them, so
// such an item takes the time of the first one that is earlier.
func (l *Lane[T]) due(i int) int64 {
	item, successors := &l.Items[i], l.Items[i+1:min(i+1+lookAhead, len(l.Items))]
	own, votes, earlier, first := item.time(), 0, 0, int64(0)
	for n := range successors {
		t := successors[n].time()
		if t < 0 {
			continue
		}
		votes++
		if t < own {
			earlier, first = earlier+1, cmp.Or(first, t)
		}
		if earlier >= 2 && 2*earlier > votes {
			return first
		}
	}
	previous := l.Trail[1]
	if i > 0 {
		previous = l.Items[i-1].time()
	}
	// A single successor may itself be wrong, unless it fits the previous time or this one is impossible.
	if votes == 1 && earlier == 1 && (previous > 0 && previous <= first || item.Time >= item.Published) {
		return first
	}
	return own
}

// Head is the next message of a merge.
type Head[T any] struct {
	*Item[T]
	Lane *Lane[T]
	// Due is the event time, corrected if it is evidently too late.
	Due int64

	lane, item int
}

// Merge yields the messages by event time, and those of equal time in the order of their publication. It ends where
// an open lane may have an earlier message. It removes nothing.
func Merge[T any](lanes []*Lane[T]) iter.Seq[Head[T]] {
	return func(yield func(Head[T]) bool) {
		var all heads[T]
		// An open lane needs two messages, because the time of its last one may be wrong.
		var starved []*Lane[T]
		for i, l := range lanes {
			if len(l.Items) > 0 {
				all = append(all, Head[T]{&l.Items[0], l, l.due(0), i, 0})
			}
			if l.Open && len(l.Items) < 2 {
				starved = append(starved, l)
			}
		}
		heap.Init(&all)
		for len(all) > 0 {
			h := all[0]
			holds := func(l *Lane[T]) bool { return l != h.Lane && h.Published >= l.OpenSince }
			if h.Time >= 0 && slices.ContainsFunc(starved, holds) || !yield(h) {
				return
			}
			l, next := h.Lane, h.item+1
			if l.Open && next == len(l.Items)-1 {
				starved = append(starved, l)
			}
			if next == len(l.Items) {
				heap.Pop(&all)
				continue
			}
			all[0] = Head[T]{&l.Items[next], l, l.due(next), h.lane, next}
			heap.Fix(&all, 0)
		}
	}
}

// Earliest returns the time at which the first event is due, if there is one.
func (l *Lane[T]) Earliest() (int64, bool) {
	i := slices.IndexFunc(l.Items, func(item Item[T]) bool { return item.Time >= 0 })
	if i < 0 {
		return 0, false
	}
	return l.due(i), true
}

type heads[T any] []Head[T]

func (h *heads[T]) Len() int      { return len(*h) }
func (h *heads[T]) Swap(i, j int) { (*h)[i], (*h)[j] = (*h)[j], (*h)[i] }
func (h *heads[T]) Push(v any)    { *h = append(*h, v.(Head[T])) }

func (h *heads[T]) Less(i, j int) bool {
	a, b := &(*h)[i], &(*h)[j]
	if a.Due != b.Due {
		return a.Due < b.Due
	}
	return cmp.Or(a.Compare(b.Order), a.lane-b.lane) < 0
}

func (h *heads[T]) Pop() any {
	*h = (*h)[:len(*h)-1]
	return nil
}
