package archiver

import (
	"testing"
	"time"

	"github.com/granary-dev/granary/cluster/replication/replica"
)

func TestDebtCountsOnlyGrowth(t *testing.T) {
	var d Debt
	for i, step := range []struct{ segments, want float64 }{
		{0, 0}, {1.75, 0}, {4.75, 3}, {2.75, 1},
		{-1, 0}, // an outage, or another leader
		{100, 0}, {101, 1}, {50, 0}, {52, 2}, {1, 0}, {2.75, 1},
	} {
		led := []replica.History{{Shard: 2}}
		if step.segments >= 0 {
			led = append(led, replica.History{Shard: 1, UnsealedBytes: uint64(step.segments * minDebtUnit)})
		}
		if got := d.update(led, minDebtUnit); got != step.want {
			t.Errorf("step %d: debt %v, want %v", i, got, step.want)
		}
	}
	if got := d.update([]replica.History{{Shard: 2, UnsealedBytes: 1 << 20}}, 1<<10); got > 0.1 {
		t.Errorf("1 MiB in small segments is a debt of %v", got)
	}
}

func TestNoDebtWhileSealingFails(t *testing.T) {
	led := []replica.History{{Shard: 1}, {Shard: 2}}
	for job, want := range map[string]bool{
		"seal shard 2": true, "commit a segment of shard 1": true, "apply retention to shard 1": false,
	} {
		a := New(Config{})
		a.failures[job] = failure{err: errWaiting}
		if got := a.sealingFails(led); got != want {
			t.Errorf("cannot %s: got %t", job, got)
		}
	}
}

func TestDebtSpeedsUpSealing(t *testing.T) {
	for debt, want := range map[float64]int{0: 1024, 0.5: 512, 2: 64, 100: 1} {
		if got := Discount(1024, debt); got != want {
			t.Errorf("debt %v: charged %d, want %d", debt, got, want)
		}
	}
}

func TestStreamPauseEndsBeforeDebtSlowsIngest(t *testing.T) {
	const ms = time.Millisecond
	for debt, want := range map[float64]time.Duration{0: 14 * ms, 0.25: 7 * ms, 0.5: 0, 2: 0} {
		if got := StreamPause(2*ms, debt); got != want {
			t.Errorf("debt %v: paused for %v, want %v", debt, got, want)
		}
	}
}
