// Package ordered has the types with which the broker and the timers pass runs of events to an app.
package ordered

import (
	"time"

	"github.com/granary-dev/granary/actors"
)

const (
	// Grace is the time that callers and publishers get after an outage to send what they have kept.
	Grace = time.Minute
	// MinOutage is the longest interruption that does not count as an outage.
	MinOutage = 5 * time.Second

	// TimerPrefix precedes the name of a timer in [Event.Lagging]. The name of a subscription has no colon.
	TimerPrefix = "timer:"
)

// Event is one event of a run.
type Event struct {
	// FallbackID deduplicates an event without an id of its own.
	Type, JSON, FallbackID string
	// Time is the event time in Unix microseconds, unless the JSON has one. 0 stands for the arrival.
	Time int64
	// PredatesFeed says that its message is older than its subscription, which was created at FeedCreated.
	PredatesFeed bool
	FeedCreated  int64
	// Lagging names the subscriptions and timers whose earlier events its decision may miss.
	Lagging []string
	// Unless StoredSince is 0, the event is skipped if it was stored from that journal time on. The shards may have
	// forgotten its id.
	StoredSince int64
	// Sender is set for the event of a source. Only its fields can make a conflict, because senders change the envelope
	// of a redelivery.
	Sender Sender
	// Redacted says that an erasure has edited its message, so that it may lack required fields.
	Redacted bool
	// FormerID is the FallbackID that release 0.6.0 gives the event, if that differs.
	FormerID string
	// Complete, if set, may modify the checked event and its message. Only such an event may have a type with a parent.
	Complete func(*actors.Event)
}

// Sender is the provider that calls a source. Its values must be comparable.
type Sender interface {
	// SameMessage reports whether two events with one id are deliveries of one message, even if their fields differ.
	SameMessage(a, b string) bool
}

// Message is a message of a subscription, with its id as the FallbackID. It has either a Type or a Source.
type Message struct {
	Event
	Source  string
	Headers map[string]string
}

// Feed is the progress of a subscription that delivers to an app. It has either a Type or a Source.
type Feed struct {
	Name, Type, Source string
	// Lag is 0 for a current feed.
	Lag time.Duration
	// Stuck says that the app's other feeds no longer wait for it.
	Stuck bool
}

// Timer is a timer whose events count in the decisions on some feeds. Its times are in microseconds.
type Timer struct {
	Name string
	// StartedBy and CountedBy are names of feeds.
	StartedBy, CountedBy []string
	// Wait is the event time from a message to the deadline. Delay is how long after a late message the timer is queued.
	Wait, Delay int64
	// Deadline is that of the timer which has been in its queue for longest, and Queued is since when, or 0.
	Deadline, Queued int64
}
