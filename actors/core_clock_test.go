package actors_test

import (
	"testing"
	"time"

	"github.com/granary-dev/granary/actors"
)

func TestJournalTimeConvergesWithCorrectedClock(t *testing.T) {
	w := newWorld(t, 1, 1<<20, 8)
	defer w.close()
	r := w.shards[0]
	r.lead()
	step := func(d, wantAhead time.Duration) {
		t.Helper()
		w.now += d.Microseconds()
		r.step(actors.Tick{})
		if got := time.Duration(r.shard.Ahead()) * time.Microsecond; (got - wantAhead).Abs() > 10*time.Millisecond {
			t.Fatalf("after %v: journal time is %v ahead, want %v", d, got, wantAhead)
		}
	}
	step(48*time.Hour, 0)
	step(-48*time.Hour, 0) // nothing was journaled at the wrong time

	step(time.Minute, 0)
	written := w.now
	w.publish(&actors.Batch{Events: []actors.Event{w.event("a", "+1", "")}})
	w.settle()
	w.now = written
	step(-time.Minute, time.Minute)
	r.crash(0)
	r.lead()
	for ahead := time.Minute; ahead > 30*time.Second; {
		ahead -= 100 * time.Millisecond
		step(2*time.Second, ahead)
	}
	step(time.Minute, 0)
}
