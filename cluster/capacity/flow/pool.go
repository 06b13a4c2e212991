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

// mode is the state of a pool.
//
//	  ┌────────────── a queue stands ───────────────┐
//	  │                                             ▼
//	open ◀─ a surge ─▶ alert ── it goes on ──▶ shedding ── callers give up ──▶ impatient
//	  ▲                                             │                              │
//	  └────────── no refusal for a second ──────────┴──────────────────────────────┘
type mode uint8

const (
	// open queues any number of calls.
	open mode = iota
	// alert is open after an interval in which the backlog has surged.
	alert
	// shedding keeps a short queue, and refuses the other calls.
	shedding
	// impatient is shedding with a lower limit, so that calls are answered before their callers give up.
	impatient
)

// pool runs as many calls at once as it answers in a short delay. Its [mode] says what becomes of the others.
//
// Invariant: a stalled call holds no place, so a shard without a leader or a deferred answer crowds out no other call.
type pool struct {
	// delay is the latency that the limit aims for, in addition to that of a commit.
	delay    time.Duration
	minLimit int
	// yields makes the limit as low as keeps the CPU busy, in every mode but open. Other calls share its queues.
	yields bool

	limit int
	// running and waiting are in order, and may have tickets that have left that state.
	running, waiting []*Ticket
	// active and queued count the tickets in those states. backlog adds the stalled ones.
	active, queued, backlog int
	// latency follows the faster calls, which have not waited for a stalled shard.
	latency time.Duration
	mode    mode
	// refuseUntil is when a pool that refuses calls opens again.
	refuseUntil time.Time
	retryDelay  time.Duration
	// spacing is the mean time between two answers in the previous interval.
	spacing time.Duration

	interval
}

// overloaded reports whether the pool is shedding or impatient, even if it has not been adjusted lately.
func (p *pool) overloaded(now time.Time) bool { return now.Before(p.refuseUntil) }

// room is how many calls run or wait during an overload. A short queue fills the places that a group commit frees.
func (p *pool) room() int {
	room := p.limit + p.limit/4
	if p.mode == impatient {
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

// adjust changes the mode, and ends an interval that is over.
func (p *pool) adjust(now time.Time, commit time.Duration) {
	elapsed := now.Sub(p.since)
	if p.mode >= shedding && !p.overloaded(now) {
		p.mode = open
	}
	if p.mode == alert && p.backlog > floodCalls && p.trend(p.backlog) == surging && p.slow(commit) {
		p.shed(now)
	}
	if elapsed < poolInterval {
		return
	}
	if p.queueStands(now, commit) {
		p.shed(now)
	}
	switch {
	case p.mode == shedding && p.abandoned > p.served/2:
		p.mode = impatient
	case p.mode == open && p.trend(p.backlog) == surging:
		p.mode = alert
	case p.mode == alert && p.trend(p.backlog) != surging:
		p.mode = open
	}
	p.resize(elapsed, commit)
	p.interval = interval{since: now, startBacklog: p.backlog, peakBacklog: p.backlog}
}

func (p *pool) shed(now time.Time) { p.mode, p.refuseUntil = max(p.mode, shedding), now.Add(refuseFor) }

// queueStands is false for a burst, after a stall and for callers that take turns. It is also false during a stall, in
// which calls are either fast or not answered.
func (p *pool) queueStands(now time.Time, commit time.Duration) bool {
	first := oldest(&p.waiting, queued)
	switch trend := p.trend(p.backlog); {
	case first == nil || p.served == 0 || !p.slow(commit):
		return false
	case p.abandoned > p.served/4:
		return true
	case p.backlog <= burstCalls || trend == draining:
		return false
	case trend == steady:
		return now.Sub(first.since) > maxWait
	}
	return first.since.Before(p.since)
}

// resize derives the limit and the delays from the interval that ends.
func (p *pool) resize(elapsed, commit time.Duration) {
	releasedIn := func(delay time.Duration) int {
		return int(float64(p.released) * float64(commit+delay) / float64(elapsed))
	}
	switch {
	case p.yields && p.mode != open:
		p.limit = max(minYieldedLimit, p.limit/2, releasedIn(p.delay/4))
	case p.mode == impatient:
		least := min(p.minLimit, max(minHeavyLimit, releasedIn(slowDelay)))
		p.limit = max(least, p.limit*7/8, releasedIn(p.delay/4))
	default:
		p.limit = max(p.minLimit, p.limit*7/8, releasedIn(p.delay))
	}
	p.spacing = elapsed / time.Duration(1+p.served)
	if p.refused > p.served {
		p.retryDelay = retry.Next(p.retryDelay, 2*minRetryDelay, maxRetryDelay)
	} else {
		p.retryDelay /= 2
	}
}
