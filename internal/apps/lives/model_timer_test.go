package lives

import (
	"math"
	"slices"
	"time"
)

// CartWait is the time after which a filled cart is abandoned.
const CartWait = 40 * time.Second

// CartEvent fills or buys a cart.
type CartEvent struct {
	ID            string
	Cart          int
	Buys, History bool
	At, Arrived   time.Duration

	judged bool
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
}

// Store adds an event.
func (c *Carts) Store(e *CartEvent) {
	c.Events = append(c.Events, e)
	c.Sent = append(c.Sent, e)
}

// Advance fires the timers up to a time, and returns when the next one may fire.
func (c *Carts) Advance(now time.Duration) (next time.Duration) {
	next = math.MaxInt64
	for _, e := range c.Events {
		switch due := max(e.At+CartWait, e.Arrived+10*time.Second); {
		case e.Buys, e.History, e.judged:
		case due > now:
			next = min(next, due)
		default:
			e.judged = true
			if !slices.ContainsFunc(c.Events, e.isStoppedBy) {
				c.Fired = append(c.Fired, e)
				c.EverFired = append(c.EverFired, e)
			}
		}
	}
	return next
}

func (e *CartEvent) isStoppedBy(other *CartEvent) bool {
	if other == e || other.Cart != e.Cart {
		return false
	}
	if other.At == e.At { // one time fires at most once, with its last event
		wasDue := max(other.At+CartWait, other.Arrived+10*time.Second) < e.Arrived
		return other.Buys || other.History || other.Arrived > e.Arrived || wasDue
	}
	return other.At > e.At && other.At <= e.At+CartWait
}

// Erase removes a cart with its events.
func (c *Carts) Erase(cart int) {
	ofCart := func(e *CartEvent) bool { return e.Cart == cart }
	c.Events = slices.DeleteFunc(c.Events, ofCart)
	c.Fired = slices.DeleteFunc(c.Fired, ofCart)
}
