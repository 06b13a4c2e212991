package flow

import (
	"time"

	"github.com/granary-dev/granary/internal/retry"
)

const (
	// MinCallers that wait for their answers are never refused.
	MinCallers = 64
	// A backlog of up to burstCalls is refused only if its callers give up, or if it passes floodCalls in a flood.
	burstCalls, floodCalls = 256, 2 * MinCallers
	// If callers give up, the minimum of a limit is at most what the pool answers in slowDelay.
	slowDelay = 250 * time.Millisecond
	// poolInterval is short, because each call that waits makes an HTTP/1.1 client open another connection.
	poolInterval = 100 * time.Millisecond
	// maxWait ends a backlog that grows too slowly to be noticed otherwise.
	maxWait = time.Second
	// refuseFor is how long a pool stays overloaded after its last refusal.
	refuseFor = time.Second

	// A call is stalled after stallFactor times the usual latency, and at the latest after maxStall.
	stallFactor = 5
	maxStall    = time.Second

	// A refusal costs CPU time too. While most calls are refused, their retry delay doubles in each interval.
	minRetryDelay, maxRetryDelay = 50 * time.Millisecond, time.Second
)

// pool runs as many calls at once as it answers in a short delay, and queues the others. It refuses calls instead once
// that queue has stood for a whole interval without draining.
//
// Invariant: a stalled call holds no place, so a shard without a leader or a deferred answer crowds out no other call.
type pool struct {
	// delay is the latency that the limit aims for, in addition to that of a commit.
	delay    time.Duration
	minLimit int

	limit int
	// running and waiting are in order, and may have tickets that have left that state.
	running, waiting []*Ticket
	// active and queued count the tickets in those states. backlog adds the stalled ones.
	active, queued, backlog int
	// latency follows the faster calls, which have not waited for a stalled shard.
	latency time.Duration
	// refuseUntil is in the future during an overload.
	refuseUntil time.Time
	retryDelay  time.Duration
	// impatient says that most callers have given up at some time during this overload.
	impatient bool

	interval
}

// interval has the counts since a time.
type interval struct {
	since                     time.Time
	startBacklog, peakBacklog int
	// outrunBefore says that the pool was outrun in the previous interval.
	outrunBefore bool
	// released counts the places that became free, also by a stall.
	released, served, abandoned, refused int
}

func (p *pool) overloaded(now time.Time) bool { return now.Before(p.refuseUntil) }

// room is how many calls run or wait during an overload. A short queue fills the places that a group commit frees.
func (p *pool) room() int {
	room := p.limit + p.limit/4
	if p.impatient {
		return room
	}
	return max(MinCallers, room)
}

func (p *pool) full(now time.Time) bool { return p.overloaded(now) && p.active+p.queued >= p.room() }

func (p *pool) noteRefusal(now time.Time) {
	p.refused++
	p.refuseUntil = now.Add(refuseFor)
}

func (p *pool) add(t *Ticket) {
	t.pool, t.state = p, queued
	p.waiting = append(p.waiting, t)
	p.queued++
	p.backlog++
	p.peakBacklog = max(p.peakBacklog, p.backlog)
}

// remove takes a ticket out in any state.
func (p *pool) remove(t *Ticket) {
	switch t.state {
	case queued:
		p.queued--
	case calling:
		p.active--
		p.released++
	}
	if t.abandoned.Load() && (t.state == queued || !t.unmeasured.Load()) {
		p.abandoned++
	}
	p.backlog--
	t.state = finished
}

// measure lets one slow call change little, and one fast call much.
func (p *pool) measure(latency time.Duration) {
	p.served++
	if latency < p.latency {
		p.latency = (p.latency + latency) / 2
		return
	}
	p.latency = min(latency, p.latency+p.latency/4+time.Millisecond, maxStall/stallFactor)
}

// oldest returns the first ticket of a list that is in a state, or nil. It drops those before.
func oldest(list *[]*Ticket, s state) *Ticket {
	for ; len(*list) > 0; (*list)[0], *list = nil, (*list)[1:] {
		if (*list)[0].state == s {
			return (*list)[0]
		}
	}
	return nil
}

// expire frees the places of stalled calls. It returns the time until the next call may stall.
func (p *pool) expire(now time.Time, commit time.Duration) time.Duration {
	stall := max(commit+p.delay/2, stallFactor*p.latency)
	for t := oldest(&p.running, calling); t != nil; t = oldest(&p.running, calling) {
		if left := t.started.Add(stall).Sub(now); left > 0 {
			return left
		}
		t.state = stalled
		p.active--
		p.released++
		if p.queued > 0 && !p.slow(commit) { // many calls may stall at once, and the queue must not wait for each
			p.limit++
		}
	}
	return stall
}

// slow reports whether even the faster calls have waited in queues.
func (p *pool) slow(commit time.Duration) bool {
	return stallFactor*p.latency >= min(commit+p.delay, maxStall)
}

func (p *pool) start(now time.Time, t *Ticket) {
	t.state, t.started = calling, now
	p.running = append(p.running, t)
	p.queued--
	p.active++
}

// missesDeadline reports whether a call that has waited would be answered too late.
func (p *pool) missesDeadline(now time.Time, t *Ticket) bool {
	return !t.Deadline.IsZero() && now.After(t.since) && t.Deadline.Sub(now) < 2*p.latency
}

// adjust detects an overload, and ends an interval that is over.
func (p *pool) adjust(now time.Time, commit time.Duration) {
	elapsed := now.Sub(p.since)
	over := elapsed >= poolInterval
	if p.flooded(commit) || over && p.queueStands(now, commit) {
		p.refuseUntil = now.Add(refuseFor)
	}
	if !over {
		return
	}
	p.impatient = p.overloaded(now) && (p.impatient || p.abandoned > p.served/2)
	releasedIn := func(delay time.Duration) int {
		return int(float64(p.released) * float64(commit+delay) / float64(elapsed))
	}
	least, delay := p.minLimit, p.delay
	if p.impatient {
		least, delay = min(least, max(minHeavyLimit, releasedIn(slowDelay))), delay/4
	}
	p.limit = max(least, p.limit*7/8, releasedIn(delay))
	if p.refused > p.served {
		p.retryDelay = retry.Next(p.retryDelay, 2*minRetryDelay, maxRetryDelay)
	} else {
		p.retryDelay /= 2
	}
	p.interval = interval{since: now, startBacklog: p.backlog, peakBacklog: p.backlog, outrunBefore: p.outrun()}
}

// outrun reports whether most calls are answered without a stall, but calls arrive at least twice as fast.
func (p *pool) outrun() bool {
	return p.served > p.released/2 && !p.draining() && p.backlog-p.startBacklog > max(p.served, MinCallers/4)
}

// flooded detects a steep overload before its queue has stood for an interval.
func (p *pool) flooded(commit time.Duration) bool {
	return p.outrunBefore && p.outrun() && p.backlog > floodCalls && p.slow(commit)
}

// queueStands is false for a burst and after a stall, whose backlogs shrink, and for callers that take turns, whose
// backlog is constant. It is also false during a stall, in which calls are either fast or not answered.
func (p *pool) queueStands(now time.Time, commit time.Duration) bool {
	first := oldest(&p.waiting, queued)
	if first == nil || p.served == 0 || !p.slow(commit) {
		return false
	}
	if p.abandoned > p.served/4 {
		return true
	}
	growing := p.backlog > p.startBacklog+p.noise()
	stood := first.since.Before(p.since)
	return stood && p.backlog > burstCalls && !p.draining() && (growing || now.Sub(first.since) > maxWait)
}

// noise is how much a backlog varies under a constant load.
func (p *pool) noise() int { return p.served / 8 }

func (p *pool) draining() bool { return p.backlog < p.peakBacklog-p.noise() }
