package lives

import (
	"fmt"
	"math"
	"slices"
	"time"
)

// TimerEdit is how a version differs from the first in the timer that abandons a filled cart.
type TimerEdit string

// The edits. Each is followed by the original, or by none.
const (
	OriginalTimer TimerEdit = ""
	RemovedTimer  TimerEdit = "remove the timer"
	LongerWait    TimerEdit = "let the timer wait longer"
	IgnoredBuys   TimerEdit = "remove the timer's unless"
)

// HasTimer reports whether the version declares the timer.
func (a *App) HasTimer() bool { return a.Timers && a.TimerEdit != RemovedTimer }

func (edit TimerEdit) wait() time.Duration {
	if edit == LongerWait {
		return 50 * time.Second
	}
	return 40 * time.Second
}

func (edit TimerEdit) keys() string {
	keys := fmt.Sprintf("after: fill, wait: %v, per: basket", edit.wait())
	if edit == IgnoredBuys {
		return keys
	}
	return keys + ", unless: buy"
}

// CartEvent fills or buys a cart.
type CartEvent struct {
	ID            string
	Cart          int
	Buys, History bool
	At, Arrived   time.Duration
	// Deadline is set by [Carts.Store].
	Deadline time.Duration

	starts, judged, erased bool
	// dormant says that it stops a timer only after a rollback, and untracked that it came too long after the edit.
	dormant, untracked bool
}

// Type returns the type of event.
func (e *CartEvent) Type() string {
	if e.Buys {
		return "buy"
	}
	return "fill"
}

// Carts is the model of a timer.
type Carts struct {
	// Events is in order of arrival, and Fired has those whose timer has fired.
	Events, Fired []*CartEvent
	// Sent and EverFired also have those that were retracted or erased.
	Sent, EverFired []*CartEvent
	// Edit is that of the active version. Edited says that there has been one.
	Edit   TimerEdit
	Edited bool

	editedAt time.Duration
}

// rollbackGrace is how long a timer can still be restored after an edit, in addition to its wait.
const rollbackGrace = time.Hour

// Apply activates another version of the timer.
func (c *Carts) Apply(edit TimerEdit, now time.Duration) {
	c.Edit, c.Edited, c.editedAt = edit, true, now
	for _, e := range c.Events {
		e.dormant = e.dormant && e.untracked
	}
}

// Store adds an event.
func (c *Carts) Store(e *CartEvent) {
	e.Deadline = e.At + c.Edit.wait()
	e.starts = !e.Buys && !e.History && c.Edit != RemovedTimer
	e.dormant = c.Edit == RemovedTimer || c.Edit == IgnoredBuys && e.Buys
	e.untracked = e.Arrived > c.editedAt+OriginalTimer.wait()+rollbackGrace
	c.Events = append(c.Events, e)
	c.Sent = append(c.Sent, e)
}

// Advance fires the timers up to a time, and returns when the next one may fire.
func (c *Carts) Advance(now time.Duration) (next time.Duration) {
	next = math.MaxInt64
	for _, e := range c.Events {
		switch {
		case !e.starts, e.judged:
		case e.due() > now:
			next = min(next, e.due())
		case slices.ContainsFunc(c.Events, e.isStoppedBy), c.Edit == RemovedTimer && now >= e.due()+rollbackGrace:
			e.judged = true
		case c.Edit != RemovedTimer: // else it waits for the rollback
			e.judged = true
			c.Fired = append(c.Fired, e)
			c.EverFired = append(c.EverFired, e)
		}
	}
	return next
}

func (e *CartEvent) due() time.Duration { return max(e.Deadline, e.Arrived+10*time.Second) }

func (e *CartEvent) isStoppedBy(other *CartEvent) bool {
	if other == e || other.Cart != e.Cart || other.dormant {
		return false
	}
	if other.At == e.At { // one time fires at most once, with its last event
		return !other.starts || other.Arrived > e.Arrived || other.due() < e.Arrived
	}
	return other.At > e.At && other.At <= e.Deadline
}

// Erase removes a cart with its events and its counter.
func (c *Carts) Erase(cart int) {
	ofCart := func(e *CartEvent) bool { return e.Cart == cart }
	for _, e := range c.Sent {
		e.erased = e.erased || ofCart(e)
	}
	c.Events = slices.DeleteFunc(c.Events, ofCart)
	c.Fired = slices.DeleteFunc(c.Fired, ofCart)
}
