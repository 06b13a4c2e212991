package frame

import (
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
)

// Class of a message: each has its own queue, order and bound.
type Class int

// Classes, Raft first.
const (
	Raft Class = iota
	Inputs
	Requests
	Answers
	classes
)

// Classes are all of them.
var Classes = [...]Class{Raft, Inputs, Requests, Answers}

// String is the name of a class in metrics.
func (c Class) String() string { return [...]string{"raft", "inputs", "requests", "answers"}[c] }

// overhead is what a waiting message takes beside its data.
const overhead = 64

// ShortAnswer is the length of the longest answer that has room when the queue of answers is full: it may say that another
// had none. Only twice the bound ends that too.
const ShortAnswer = 4000

// item is a message that waits.
type item struct {
	a, b uint64 // shard or id; kind
	data []byte // what of it is left
	m    *raftpb.Message
	size int // of the message of Raft
	cost int
}

// Queue is what waits for one peer. It has no lock.
type Queue struct {
	bounds [classes]int
	items  [classes]fifo
	bytes  [classes]int
	turn   int // which class goes first behind Raft
	// maxRaft is the length of the longest message of Raft that can be sent in one piece.
	maxRaft int
	// refused is the size of the last message refused for each shard. Raft retries it; the error is returned once.
	refused map[uint64]int

	fragmenting bool
	fragmented  int // bytes of messages that are in a lane, or large and not yet there
	lanes       []*lane
}

// NewQueue returns a queue that holds up to so many bytes of each class, and messages of Raft of up to maxRaft bytes.
func NewQueue(bounds [len(Classes)]int, maxRaft int) *Queue {
	return &Queue{bounds: bounds, maxRaft: maxRaft, refused: map[uint64]int{}}
}

// Raft adds messages for a shard's replicas. It returns how many were not taken: for want of room, or, with an error that
// tells of the last such, because they never can be.
func (q *Queue) Raft(messages []RaftMessage) (dropped int, err error) {
	for _, m := range messages {
		size := sizeMessage(m.M)
		if wrong := q.fits(m, size); wrong != nil {
			if q.refused[m.Shard] != size {
				q.refused[m.Shard], err = size, wrong
			}
			dropped++
		} else if !q.addRaft(m, size) {
			dropped++
		}
	}
	return dropped, err
}

func (q *Queue) fits(m RaftMessage, size int) error {
	if err := Fits(m.M); err != nil {
		return fmt.Errorf("shard %d: %w", m.Shard, err)
	}
	if size > q.maxRaft && !q.CanFragment(size) {
		return fmt.Errorf("shard %d: %v is %d bytes, over the transport limit of %d", m.Shard, m.M.GetType(), size,
			q.maxRaft)
	}
	return nil
}

// Input adds an input, and tells whether there was room.
func (q *Queue) Input(in Input) bool {
	return q.add(Inputs, item{a: in.Shard, b: uint64(in.Kind), data: in.Data, cost: len(in.Data) + overhead})
}

// Request adds a request, and tells whether there was room.
func (q *Queue) Request(c Call) bool {
	return q.add(Requests, item{a: c.ID, data: c.Data, cost: len(c.Data) + overhead})
}

// Answer adds an answer, and tells whether there was room.
func (q *Queue) Answer(c Call) bool {
	return q.add(Answers, item{a: c.ID, data: c.Data, cost: len(c.Data) + overhead})
}

func (q *Queue) add(class Class, it item) bool {
	room := q.bounds[class]
	if class == Answers && len(it.data) <= ShortAnswer {
		room *= 2
	}
	if q.bytes[class]+it.cost > room {
		return false
	}
	q.bytes[class] += it.cost
	q.items[class].push(it)
	return true
}

// Bytes that wait in a class.
func (q *Queue) Bytes(class Class) int { return q.bytes[class] }

// Empty tells whether nothing waits.
func (q *Queue) Empty() bool {
	for class := range q.items {
		if q.items[class].len() > 0 {
			return false
		}
	}
	return len(q.lanes) == 0
}

// Clear drops all that waits, and returns how many messages that were.
func (q *Queue) Clear() (dropped [len(Classes)]int) {
	for class := range q.items {
		dropped[class] = q.items[class].len()
		q.items[class] = fifo{}
		q.bytes[class] = 0
	}
	for _, l := range q.lanes {
		dropped[l.key.class] += countComplete(l.pieces, l.key.class)
	}
	q.lanes, q.fragmented = nil, 0
	return dropped
}

// Next makes a frame of what waits: all of it, if it is not too much for one. It returns nil when nothing waits.
func (q *Queue) Next() *Outgoing {
	if q.Empty() {
		return nil
	}
	f := &Outgoing{}
	f.raft = make([]item, 0, min(q.items[Raft].len(), sendItems))
	size, count := 0, 0
	for list := &q.items[Raft]; list.len() > 0; {
		it := list.front()
		if q.divert(it) {
			q.bytes[Raft] -= it.cost
			list.pop()
			continue
		}
		entries := len(it.m.GetEntries())
		if count > 0 && (size+it.size > raftBytes || count+1+entries > sendItems) {
			break
		}
		size += it.size
		count += 1 + entries
		q.bytes[Raft] -= it.cost
		f.raft = append(f.raft, *it)
		list.pop()
	}
	f.fragments = q.nextFragments()
	room := shareBytes
	for i := range 3 {
		class := Inputs + Class((q.turn+i)%3)
		f.parts[class] = make([]piece, 0, min(q.items[class].len(), shareBytes/overhead))
		for list := &q.items[class]; list.len() > 0 && room > 0 && count < sendItems; count++ {
			it := list.front()
			part := it.data
			if len(part) > room {
				part = part[:room]
			}
			rest := it.data[len(part):]
			f.parts[class] = append(f.parts[class], piece{a: it.a, b: it.b, data: part, more: uint64(len(rest))})
			room -= len(part) + overhead
			if len(rest) > 0 {
				it.data = rest
				it.cost -= len(part)
				q.bytes[class] -= len(part)
				break
			}
			q.bytes[class] -= it.cost
			list.pop()
		}
	}
	q.turn = (q.turn + 1) % 3
	return f
}

// fifo is a queue of items.
type fifo struct {
	items []item
	head  int
}

func (f *fifo) len() int     { return len(f.items) - f.head }
func (f *fifo) front() *item { return &f.items[f.head] }
func (f *fifo) push(it item) {
	if f.head > 0 && len(f.items) == cap(f.items) && f.head >= len(f.items)/2 {
		n := copy(f.items, f.items[f.head:])
		clear(f.items[n:])
		f.items, f.head = f.items[:n], 0
	}
	f.items = append(f.items, it)
}

func (f *fifo) pop() {
	f.items[f.head] = item{}
	if f.head++; f.head == len(f.items) {
		f.head = 0
		if f.items = f.items[:0]; cap(f.items) > 4096 {
			f.items = nil
		}
	}
}
