package replica

import (
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/capacity/flow"
	"github.com/granary-dev/granary/grains"
)

// Times are in microseconds.
const (
	// askSlice is how long a run spends on asks. It then proposes their turns, and takes its other inputs.
	askSlice = 10_000
	// An ask is slow from slowTurn on.
	slowTurn = 2000
	// A line holds the asks that take patientWait, or impatientWait while their callers give up.
	patientWait, impatientWait = 2_000_000, 250_000
	minImpatientRoom           = 2
	// Callers are impatient for impatientFor once the dropped asks outnumber half of the turns by impatientDrops.
	impatientDrops = 8
	impatientFor   = 10_000_000
)

// turnCost is the moving average of the time that asks take.
type turnCost int64

// add lets one stall of any length at most double the average, and add a millisecond.
func (c *turnCost) add(took int64) { *c += (min(turnCost(took), 8**c+8000) - *c) / 8 }

// fit returns how many asks take a time.
func (c turnCost) fit(wait int64) int { return int(wait / max(1, int64(c))) }

// line is the waiting asks of one grain, in order.
type line struct {
	grain grains.Ref
	asks  []*actors.Batch
	cost  turnCost
}

// fairQueue holds the asks for which a run has no time. Its grains take turns, so a slow one delays the others by one
// turn at a time, and fills only its own line. Asks have no order with other inputs, which overtake them.
type fairQueue struct {
	lines map[grains.Ref]*line
	// ring has the same lines, the next one first.
	ring        []*line
	asks, bytes int
	cost        turnCost // of all grains
	spent       int64    // in this run
	// drops rises by two for each dropped ask, and falls by one for each turn.
	drops          int
	impatientUntil int64
}

func grainOf(ask *actors.Batch) grains.Ref {
	return grains.Ref{Kind: ask.Events[0].Kind.Name, Key: ask.Events[0].Key}
}

func sizeOf(b *actors.Batch) (bytes int) {
	for i := range b.Events {
		bytes += len(b.Events[i].Payload) + len(b.Events[i].Transient)
	}
	return bytes
}

// add appends an ask to its grain's line, or returns why it is refused.
func (q *fairQueue) add(now int64, ask *actors.Batch) (refusal string) {
	grain := grainOf(ask)
	l := q.lines[grain]
	switch {
	case l != nil && len(l.asks) >= q.room(now, l):
		return flow.SlowKey
	case l == nil && len(q.ring) >= max(flow.MinCallers, q.cost.fit(patientWait)):
		return "the shard has too many slow calls waiting; this attempt has stored nothing"
	case l == nil:
		l = &line{grain: grain}
		q.lines[grain], q.ring = l, append(q.ring, l)
	}
	l.asks = append(l.asks, ask)
	q.asks, q.bytes = q.asks+1, q.bytes+sizeOf(ask)
	return ""
}

func (q *fairQueue) room(now int64, l *line) int {
	if now < q.impatientUntil && l.cost >= slowTurn {
		return max(minImpatientRoom, l.cost.fit(impatientWait))
	}
	return max(flow.MinCallers, l.cost.fit(patientWait))
}

// drop removes an ask whose caller has left, and reports whether it was waiting.
func (q *fairQueue) drop(now int64, ask *actors.Batch) bool {
	for _, l := range q.ring { // an ask that is answered belongs to its caller again, and must not be read
		i := slices.Index(l.asks, ask)
		if i < 0 {
			continue
		}
		q.remove(l, i)
		q.drops = min(q.drops+2, 2*impatientDrops)
		if q.drops == 2*impatientDrops {
			q.impatientUntil = now + impatientFor
		}
		return true
	}
	return false
}

func (q *fairQueue) remove(l *line, i int) *actors.Batch {
	ask := l.asks[i]
	l.asks = slices.Delete(l.asks, i, i+1)
	q.asks, q.bytes = q.asks-1, q.bytes-sizeOf(ask)
	return ask
}

// charge records the time that an ask has taken.
func (q *fairQueue) charge(grain grains.Ref, took int64) {
	q.spent += took
	q.drops = max(0, q.drops-1)
	q.cost.add(took)
	if l := q.lines[grain]; l != nil {
		l.cost.add(took)
	}
}

// mustWait reports whether a new ask joins the queue. blocked says that it would be parked after an input of its grain.
func (q *fairQueue) mustWait(blocked func() bool) bool {
	return len(q.ring) > 0 || q.spent >= askSlice || q.cost >= slowTurn && blocked()
}

// ready reports whether a line can start an ask. A slow grain cannot while it is blocked, because the asks that are
// parked together also run together.
func (q *fairQueue) ready(l *line, blocked func(any) bool) bool {
	return len(l.asks) > 0 && (max(q.cost, l.cost) < slowTurn || !blocked(l.asks[0]))
}

// next removes the ask whose turn it is, or returns nil.
func (q *fairQueue) next(blocked func(any) bool) *actors.Batch {
	for skipped := 0; skipped < len(q.ring) && q.spent < askSlice; {
		l := q.ring[0]
		q.ring[0], q.ring = nil, q.ring[1:]
		if len(l.asks) == 0 {
			delete(q.lines, l.grain)
			continue
		}
		q.ring = append(q.ring, l)
		if q.ready(l, blocked) {
			return q.remove(l, 0)
		}
		skipped++
	}
	return nil
}

// clear removes and returns all asks.
func (q *fairQueue) clear() (asks []any) {
	for _, l := range q.ring {
		for _, ask := range l.asks {
			asks = append(asks, ask)
		}
	}
	clear(q.lines)
	q.ring, q.asks, q.bytes = nil, 0, 0
	return asks
}

// askOf returns nil unless an input is an ask.
func askOf(in any) *actors.Batch {
	if p, ok := in.(*actors.Prepared); ok {
		in = p.Input
	}
	if b, ok := in.(*actors.Batch); ok && b.Ask {
		return b
	}
	return nil
}

// stepOrQueue steps a batch, unless it is an ask that must wait for its turn.
func (r *Replica) stepOrQueue(now int64, b *actors.Batch) {
	if !b.Ask || !r.leading() || !r.fair.mustWait(func() bool { return r.parked.Blocked(b) }) {
		r.stepOrPark(now, b)
		return
	}
	refusal := r.fair.add(now, b)
	if refusal != "" {
		r.set.Refused.Add(1)
		r.refuse(b, actors.Overloaded, refusal)
	}
}

// giveUp drops an ask that has not started. Otherwise it only ends the wait for a deferred reply.
func (r *Replica) giveUp(now int64, in actors.GiveUp) {
	if r.fair.drop(now, in.Batch) {
		r.refuse(in.Batch, actors.Overloaded, "the call was still waiting for a busy shard; this attempt has stored nothing")
		return
	}
	r.step(now, in)
}

// stepTimed is step for an input that may be an ask.
func (r *Replica) stepTimed(now int64, in any) {
	ask := askOf(in)
	if ask == nil {
		r.step(now, in)
		return
	}
	start := r.cfg.Directory.Now()
	r.step(now, in)
	r.fair.charge(grainOf(ask), max(0, r.cfg.Directory.Now()-start))
}

// resumeQueued spends the rest of the run's slice on the waiting asks.
func (r *Replica) resumeQueued(now int64) {
	if len(r.fair.ring) == 0 {
		return
	}
	for r.leading() {
		ask := r.fair.next(r.parked.Blocked)
		if ask == nil {
			break
		}
		r.current = []any{ask}
		r.stepOrPark(now, ask)
	}
	r.current = nil
	r.resumeParked(now)
	ready := func(l *line) bool { return r.fair.ready(l, r.parked.Blocked) }
	r.fx.Again = r.fx.Again || slices.ContainsFunc(r.fair.ring, ready)
}
