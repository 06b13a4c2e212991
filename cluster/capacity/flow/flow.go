// Package flow bounds the bulk work that a gateway has in flight by the time that it takes to commit. Calls share every
// queue with that work, so short queues are what keeps them fast. It also measures the latency of calls, to which
// background work yields, and limits the writes among them. See docs/adr/0025-admission-control.md.
//
// The package takes the time as input. Production and the simulator both drive it.
//
// Invariant: tickets are granted in order, except that a source with overdue work waits and holds up no other.
package flow

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// EventCost is the cost of an event in addition to its payload, in bytes.
	EventCost = 512
	// sliceEvents is how many events of a large batch are admitted together.
	sliceEvents = 128

	minWindow     = 64 * EventCost
	initialWindow = 4096 * EventCost
	// windowStep is added once per round trip, which makes the shares of competing gateways converge.
	windowStep = 16 * EventCost
	// gain is the part of the relative latency error that one round trip corrects.
	gain = 0.5

	// Work is overdue after overdueTargets times the target latency, plus overdueSlack.
	overdueTargets = 3
	overdueSlack   = 250 * time.Millisecond

	// paceBurst makes up for late timers, and maxPause keeps large batches moving at the lowest rate.
	paceBurst = 20 * time.Millisecond
	maxPause  = time.Second
)

// Source is a comparable value that identifies work which stalls together, such as that of one stream.
type Source any

// Ticket is a request to dispatch bulk work, or a call.
type Ticket struct {
	Source Source
	Cost   int
	// Parts is the number of calls to [Controller.Done] that complete the work.
	Parts int
	// Grant is called once the work may start, under the controller's lock.
	Grant func()

	// Keys, Deadline and Refusal are for [Controller.Admit]. The first two may be empty.
	Keys     []Key
	Deadline time.Time
	Refusal  *Refusal

	done    atomic.Int32
	state   state
	since   time.Time // of the current state, or the arrival of a call
	limited bool      // the window was in use when it was granted

	// The rest is for a call. heavy is the key that has put it into the pool of the heavy keys.
	pool                  *pool
	heavy                 *Key
	started               time.Time
	abandoned, unmeasured atomic.Bool
}

// Slice returns how many of a batch's next parts share a ticket, and their cost. A large batch takes several tickets,
// or it would fill the queues by itself.
func Slice[P interface{ Size() (events, bytes int) }](parts []P) (n, cost int) {
	for total := 0; n < len(parts) && total < sliceEvents; n++ {
		events, bytes := parts[n].Size()
		total, cost = total+events, cost+bytes+events*EventCost
	}
	return n, cost
}

type state uint8

const (
	waiting state = iota
	flying
	overdue
	finished
	// The states of a call, which takes no part of the window.
	queued
	calling
	stalled
)

// Controller admits a gateway's bulk work. It is safe for concurrent use.
type Controller struct {
	// Announce, if set, sends a report to the other nodes. It must be set before the first use and must not block.
	Announce func(Report)
	// Refused counts the calls that got no ticket.
	Refused atomic.Uint64

	wake        func(after time.Duration)
	callLatency atomic.Int64

	mu              sync.Mutex
	conditions      conditions
	calls           calls
	commit          time.Duration // the latency without queues
	target          time.Duration
	rate            float64 // cost per second; +Inf without sealing debt
	window          float64
	inFlight        int
	waiting, flying []*Ticket
	overdue         map[Source]int
	timely          time.Time // latest grant of a ticket that finished before it was overdue
	paceAt          time.Time // earliest next grant
	waited          time.Duration
	wakeAt          time.Time // the next Tick, if one is scheduled
}

// New returns a controller. wake must schedule a call of [Controller.Tick], and may cancel earlier ones.
func New(wake func(after time.Duration)) *Controller {
	return &Controller{wake: wake, target: bulkDelay, rate: math.Inf(1), window: initialWindow, calls: newCalls(),
		overdue: map[Source]int{}, conditions: conditions{peers: map[uint64]peerReport{}}}
}

// Request queues a ticket.
func (c *Controller) Request(now time.Time, t *Ticket) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t.since = now
	c.waiting = append(c.waiting, t)
	c.dispatch(now)
}

// Cancel withdraws a ticket whose work will not start, whether or not it was granted.
func (c *Controller) Cancel(now time.Time, t *Ticket) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if t.pool != nil {
		t.SkipLatency()
		c.finishCall(now, t)
		return
	}
	c.waiting = slices.DeleteFunc(c.waiting, func(w *Ticket) bool { return w == t })
	c.finish(now, t)
}

// Done reports that one part of a granted ticket has its outcome.
func (c *Controller) Done(now time.Time, t *Ticket) {
	if int(t.done.Add(1)) < t.Parts {
		return
	}
	c.mu.Lock()
	if t.pool != nil {
		c.finishCall(now, t)
		c.answerAndUnlock(now, now.Sub(t.since))
		return
	}
	defer c.mu.Unlock()
	if t.state == finished {
		return
	}
	if t.state == flying && t.since.After(c.timely) {
		c.timely = t.since
	}
	// Overdue work that later work has overtaken waited for a stalled shard. A smaller window would not have helped.
	if t.state != overdue || !c.timely.After(t.since) {
		c.adapt(t, now.Sub(t.since))
	}
	c.finish(now, t)
}

// Tick grants what is due.
func (c *Controller) Tick(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.wakeAt = time.Time{}
	c.dispatch(now)
	c.dispatchCalls(now)
}

// wakeIn keeps an earlier Tick, which asks for the later one again.
func (c *Controller) wakeIn(now time.Time, after time.Duration) {
	at := now.Add(after)
	if c.wakeAt.IsZero() || at.Before(c.wakeAt) {
		c.wakeAt = at
		c.wake(after)
	}
}

// adapt moves the window toward the size at which work takes the target latency. Each ticket counts by its share of
// the window, so a stall of any length costs at most about half of it.
func (c *Controller) adapt(t *Ticket, latency time.Duration) {
	cost, load := min(float64(t.Cost), c.window), float64(latency)/float64(c.target)
	switch step := windowStep * cost / c.window; {
	case load > 1:
		c.window = max(minWindow, c.window+step-gain*cost*(1-1/load))
	case t.limited:
		c.window += step + gain*cost*(1-load)
	}
}

func (c *Controller) finish(now time.Time, t *Ticket) {
	switch t.state {
	case flying:
		c.inFlight -= t.Cost
	case overdue:
		if c.overdue[t.Source]--; c.overdue[t.Source] == 0 {
			delete(c.overdue, t.Source)
		}
	}
	t.state = finished
	c.dispatch(now)
}

func (c *Controller) dispatch(now time.Time) {
	timeout := overdueTargets*c.target + overdueSlack
	c.expire(now, timeout)
	for i := 0; i < len(c.waiting); {
		switch t := c.waiting[i]; {
		case c.overdue[t.Source] > 0:
			i++
		case float64(c.inFlight) >= c.window:
			c.wakeIn(now, c.flying[0].since.Add(timeout).Sub(now))
			return
		case now.Before(c.paceAt) && !math.IsInf(c.rate, 1):
			c.wakeIn(now, c.paceAt.Sub(now))
			return
		default:
			c.waiting = slices.Delete(c.waiting, i, i+1)
			c.grant(now, t)
		}
	}
}

// expire takes overdue work out of the window. It waits for a shard that has stalled, not for its turn in a queue.
func (c *Controller) expire(now time.Time, timeout time.Duration) {
	for ; len(c.flying) > 0; c.flying[0], c.flying = nil, c.flying[1:] {
		if t := c.flying[0]; t.state == flying {
			if now.Sub(t.since) < timeout {
				return
			}
			t.state = overdue
			c.overdue[t.Source]++
			c.inFlight -= t.Cost
		}
	}
}

func (c *Controller) grant(now time.Time, t *Ticket) {
	c.waited += now.Sub(t.since)
	c.inFlight += t.Cost
	c.flying = append(c.flying, t)
	t.state, t.since, t.limited = flying, now, float64(c.inFlight) >= c.window/2
	if earliest := now.Add(-paceBurst); c.paceAt.Before(earliest) {
		c.paceAt = earliest
	}
	c.paceAt = c.paceAt.Add(min(maxPause, time.Duration(float64(t.Cost)/c.rate*float64(time.Second))))
	t.Grant()
}

// Stats describe a controller.
type Stats struct {
	// Window is the cost that may be in flight, and Target the latency that it aims for.
	Window int
	Target time.Duration
	// Commit is the part of Target that a commit takes without queues.
	Commit time.Duration
	// Waited is the total time that granted tickets have waited.
	Waited time.Duration
}

// Stats returns the current state.
func (c *Controller) Stats() Stats {
	c.mu.Lock()
	defer c.mu.Unlock()
	return Stats{Window: int(c.window), Target: c.target, Commit: c.commit, Waited: c.waited}
}
