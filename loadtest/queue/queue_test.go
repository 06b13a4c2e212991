package queue

import (
	"testing"
	"time"
)

func TestFirstBatchKeepsToTheRate(t *testing.T) {
	start := time.Now()
	l := newLimiter(Options{Rate: 500, Batch: 1000}, start)
	if wait := l.ReserveN(start, l.Burst()).DelayFrom(start); l.Burst() != 50 || wait != 100*time.Millisecond {
		t.Errorf("%d messages after %v, want 50 after 100ms", l.Burst(), wait)
	}
}
