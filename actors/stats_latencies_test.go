package actors_test

import (
	"math"
	"testing"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/grains"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
)

// TestLatencies puts each time into the bucket whose bounds it is between.
func TestLatencies(t *testing.T) {
	sum := uint64(0)
	var all actors.Latencies
	for us := int64(-1); us < 1<<27; us += us/50 + 1 {
		var l actors.Latencies
		l.Take(us)
		all.Add(&l)
		sum += uint64(max(us, 0))
		for i, n := range l.Buckets {
			low, high := int64(0), actors.LatencyBound(i)
			if i > 0 {
				low = actors.LatencyBound(i - 1)
			}
			if i == actors.LatencyBuckets-1 {
				high = math.MaxInt64
			}
			if in := max(us, 0) >= low && us < high; in != (n == 1) {
				t.Fatalf("%d µs: %d in the bucket from %d to %d", us, n, low, high)
			}
		}
	}
	if all.Sum != sum {
		t.Errorf("the sum is %d, want %d", all.Sum, sum)
	}
}

// The records of a logic change have the time of the previous record, which may be old or zero.
func TestCommitLatencyExcludesTimeBeforeTheEntry(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	check := func(when string) {
		t.Helper()
		commits := r.shard.Stats.Commits
		if commits.Buckets == (actors.Latencies{}).Buckets || commits.Sum > uint64(time.Second.Microseconds()) {
			t.Errorf("%s: commit latencies are %+v, want some, and under a second in total", when, commits)
		}
	}
	r.tell(actors.Folded, "a", "add 1")
	check("new journal")
	r.w.now += time.Hour.Microseconds()
	upgraded := cart(2)
	upgraded.Version, upgraded.Earlier = 2, []grains.Logic[*probev1.Reply]{{Version: 1, Handlers: cart(1).Handlers}}
	r.restart(upgraded)
	check("new logic after an idle hour")
}
