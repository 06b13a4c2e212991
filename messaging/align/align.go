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

	// Due is the time at which it is merged. [Lane.Schedule] sets it, and the fields below.
	Due int64
	// Late means that an earlier message of its lane has a later time.
	Late bool
	// Guessed means that it is due before its time, because its successors suggest that this time is wrong.
	Guessed bool
	// Doubted means that those successors are so few that they may instead be late.
	Doubted bool
}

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
	// Doubt has the times of the last messages, if they are either late or wait for a timestamp from the future.
	Doubt Span

	// level is the time of the last removed message that was not late, and late counts those after it.
	level int64
	late  int
}

// maxLateRun is the number of consecutive late messages that show that a lane has gone back in time.
const maxLateRun = 256

// Pop removes the first message.
func (l *Lane[T]) Pop() {
	item := &l.Items[0]
	l.Trail.Add(item.Due)
	switch {
	case item.Time < 0, item.Impossible():
	case item.Late && l.late < maxLateRun:
		l.late++
	default:
		l.level, l.late = item.Due, 0
	}
	*item = Item[T]{}
	l.Items = l.Items[1:]
}

// Head is the next message of a merge.
type Head[T any] struct {
	*Item[T]
	Lane *Lane[T]

	lane, item int
}

// Merge yields the messages by event time, and those of equal time in the order of their publication. It ends where
// an open lane may have an earlier message. It removes nothing. The lanes must be scheduled.
func Merge[T any](lanes []*Lane[T]) iter.Seq[Head[T]] {
	return func(yield func(Head[T]) bool) {
		var all heads[T]
		// An open lane needs two messages, because the time of its last one may be wrong.
		var starved []*Lane[T]
		for i, l := range lanes {
			if len(l.Items) > 0 {
				all = append(all, Head[T]{&l.Items[0], l, i, 0})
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
			all[0] = Head[T]{&l.Items[next], l, h.lane, next}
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
	return l.Items[i].Due, true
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
