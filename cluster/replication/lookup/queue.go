package lookup

import (
	"iter"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/grains"
)

// Queue parks the inputs of one shard that wait for copies. An input also waits for parked ones of the same grain,
// producer or source of sends; all others overtake. Only the shard's driver may use it.
type Queue struct {
	collector
	wake          func()
	parked        []*parked          // in order of arrival; nil for those that have left during Ready
	lent          *parked            // the last one that the driver got
	holders       map[uint64]*parked // by order key, the last input that has it
	events, bytes int
	alarm         time.Duration // when wake is due for a timeout
}

type parked struct {
	actors.Prepared
	request
	admitted      time.Duration
	deadline      time.Duration
	chains        []chain // that wait for their first copies
	keys          []uint64
	predecessors  int
	successors    []*parked
	events, bytes int
}

// maxReused bounds the results of an input whose maps are reused. Clearing a map takes as long as at its largest.
const maxReused = 256

var unusedParked = sync.Pool{New: func() any {
	return &parked{request: request{copies: map[grains.Ref]grains.Copy[proto.Message]{},
		parts: map[grains.Part]grains.Fetched{}}}
}}

// lend returns a complete input for the driver to step.
func (q *Queue) lend(p *parked) *actors.Prepared {
	q.reclaim()
	q.lent = p
	p.Reads.Copies, p.Reads.Parts = p.copies, p.parts
	return &p.Prepared
}

// reclaim reuses the memory of the input that the driver has stepped.
func (q *Queue) reclaim() {
	p := q.lent
	q.lent = nil
	if p == nil {
		return
	}
	if len(p.copies)+len(p.parts) > maxReused {
		*p = parked{} // a read that timed out still refers to p
		return
	}
	clear(p.copies)
	clear(p.parts)
	clear(p.waits)
	*p = parked{request: request{copies: p.copies, parts: p.parts, waits: p.waits[:0]}, keys: p.keys[:0]}
	unusedParked.Put(p)
}

// NewQueue returns an empty queue. Any goroutine calls wake when [Queue.Ready] may yield something.
func (r *Reader) NewQueue(wake func()) *Queue {
	return &Queue{collector: collector{reader: r, lastCopy: r.lastCopy, index: map[grains.Part]int{}}, wake: wake,
		holders: map[uint64]*parked{}}
}

// Empty reports whether nothing is parked.
func (q *Queue) Empty() bool { return len(q.parked) == 0 }

// Size returns the number and bytes of the parked client events. Sends are bounded by their outbox.
func (q *Queue) Size() (events, bytes int) { return q.events, q.bytes }

// Admit returns what the shard steps for an input, or nil if it is parked. The result is valid until the next call of
// Admit or Ready. now is in Unix microseconds.
func (q *Queue) Admit(now int64, input any, shard Shard) any {
	if len(q.reader.reading) == 0 {
		return input
	}
	decoded, blocked := q.collect(now, input, shard), q.Blocked(input)
	if len(q.needs) == 0 && !blocked {
		return input
	}
	p := unusedParked.Get().(*parked)
	p.Input, p.Decoded, p.queue, p.admitted = input, decoded, q, q.reader.cfg.Now()
	if len(q.needs) > 0 {
		p.deadline = q.reader.acquire(&p.request, q.needs)
	}
	if p.pending.Load() == 0 {
		q.acquireFurther(p, q.chains)
	} else {
		p.chains = slices.Clone(q.chains)
	}
	if !blocked && p.pending.Load() == 0 && len(p.chains) == 0 && q.reader.missing(&p.request) == nil {
		return q.lend(p)
	}
	q.park(p)
	return nil
}

// acquireFurther starts the lookups that follow from the copies of an input, which must have them all.
func (q *Queue) acquireFurther(p *parked, chains []chain) {
	for len(chains) > 0 && p.pending.Load() == 0 {
		first := len(q.needs) // these have their results
		chains = q.follow(chains, p.copies, p.changed)
		if len(q.needs) > first {
			p.deadline = q.reader.acquire(&p.request, q.needs[first:])
		}
	}
	p.chains = chains
}

// Blocked reports whether an input would wait for a parked one.
func (q *Queue) Blocked(input any) (blocked bool) {
	if !q.Empty() {
		orderKeys(input, nil, func(key uint64, _ bool) { blocked = blocked || q.holders[key] != nil })
	}
	return blocked
}

func (q *Queue) park(p *parked) {
	orderKeys(p.Input, p.Decoded, func(key uint64, holds bool) {
		h := q.holders[key]
		if h == p {
			return
		}
		if h != nil && (len(h.successors) == 0 || h.successors[len(h.successors)-1] != p) {
			h.successors = append(h.successors, p)
			p.predecessors++
		}
		if holds {
			q.holders[key], p.keys = p, append(p.keys, key)
		}
	})
	if b, ok := p.Input.(*actors.Batch); ok {
		for i := range b.Events {
			p.bytes += len(b.Events[i].Payload) + len(b.Events[i].Transient)
		}
		p.events = len(b.Events)
	}
	q.parked, q.events, q.bytes = append(q.parked, p), q.events+p.events, q.bytes+p.bytes
}

// orderKeys visits the hashes of everything that orders an input; a collision only adds a wait. A send without
// lookups does not hold its grain: for that grain, the wait is like a delay in the network.
func orderKeys(input any, decoded []actors.Decoded, visit func(key uint64, holds bool)) {
	grain := func(kind string, keyHash uint64) uint64 { return 31*xxhash.Sum64String(kind) + keyHash }
	switch in := input.(type) {
	case *actors.Batch:
		if in.Link != nil {
			visit(xxhash.Sum64String(in.Link.Producer), true)
		}
		for i := range in.Events {
			visit(grain(in.Events[i].Kind.Name, xxhash.Sum64String(in.Events[i].Key)), true)
		}
	case *actors.Inbound:
		visit(in.Lineage, true)
		for i := range in.Sends {
			visit(grain(in.Sends[i].Kind, xxhash.Sum64(in.Sends[i].Key)), decoded != nil && decoded[i].Type != nil)
		}
	case *actors.Settle:
		if in.Call == nil {
			visit(grain(in.Kind, xxhash.Sum64String(in.Key)), true)
		}
	}
}

// Ready removes and yields the inputs that need not wait any longer, in order. It must follow the calls of Admit,
// because it also schedules the timeouts. An input that comes with an error lacks a required copy and must run no turn.
// Each is valid during its iteration only.
func (q *Queue) Ready() iter.Seq2[*actors.Prepared, error] {
	return func(yield func(*actors.Prepared, error) bool) {
		now, next, more := q.reader.cfg.Now(), time.Duration(math.MaxInt64), true
		for i, p := range q.parked {
			if p.pending.Load() > 0 && now >= p.deadline {
				p.deadline = q.reader.expire(&p.request, now)
			}
			ready := p.pending.Load() == 0
			for ready && len(p.chains) > 0 {
				q.reset(p.Input)
				q.acquireFurther(p, p.chains)
				ready = p.pending.Load() == 0
			}
			if !ready {
				next = min(next, p.deadline)
			} else if p.predecessors == 0 && more {
				p.Reads.Waited = now - p.admitted
				q.release(p)
				q.parked[i] = nil
				more = yield(q.lend(p), q.reader.missing(&p.request))
			}
		}
		q.reclaim()
		q.parked = slices.DeleteFunc(q.parked, func(p *parked) bool { return p == nil })
		if next != math.MaxInt64 && (q.alarm <= now || next < q.alarm) {
			q.alarm = next
			q.reader.cfg.After(next-now, q.wake)
		}
	}
}

func (q *Queue) release(p *parked) {
	for _, key := range p.keys {
		if q.holders[key] == p {
			delete(q.holders, key)
		}
	}
	for _, s := range p.successors {
		s.predecessors--
	}
	q.events, q.bytes = q.events-p.events, q.bytes-p.bytes
}

// Clear removes all inputs and returns them in order, without copies. It may interrupt Ready for good.
func (q *Queue) Clear() (inputs []any) {
	for _, p := range q.parked {
		if p != nil {
			q.release(p)
			inputs = append(inputs, p.Input)
			p.Prepared, p.successors, p.chains = actors.Prepared{}, nil, nil // its reads still refer to p
		}
	}
	q.parked, q.lent = nil, nil // an abandoned turn may still read its copies
	return inputs
}
