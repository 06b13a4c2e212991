package broker

import "time"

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
