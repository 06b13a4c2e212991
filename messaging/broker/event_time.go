package broker

import (
	"time"

	"github.com/granary-dev/granary/grains/app/plan"
)

// EventTimeHeader sets the event time of a topic message.
const EventTimeHeader = "event-time"

// ParseEventTime reads the value of an [EventTimeHeader]. It has the forms of an app's time fields.
func ParseEventTime(header string) (time.Time, bool) {
	if t, err := time.Parse(time.RFC3339, header); err == nil { // unlike a field, it keeps its nanoseconds
		return t, true
	}
	return plan.ParseTimeField(header)
}

// invalidTimesLast is how long a feed reports the events whose header it could not use.
const invalidTimesLast = 10 * time.Minute

// invalidTimes counts the delivered events that got the time of their publication in place of their header's.
type invalidTimes struct {
	count int
	last  int64
}

func (t *invalidTimes) add(now int64) { t.count, t.last = t.recent(now)+1, now }

// recent returns the count since the last long period without any.
func (t *invalidTimes) recent(now int64) int {
	if now-t.last > invalidTimesLast.Microseconds() {
		return 0
	}
	return t.count
}
