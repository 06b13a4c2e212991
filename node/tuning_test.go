package node_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/capacity/admission"
	"github.com/granary-dev/granary/cluster/capacity/tuning"
	"github.com/granary-dev/granary/internal/tasks"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

var (
	lowestSettings = node.TuningOptions{CommitDelay: tuning.NoDelay, BatchSize: tuning.MinBatchSize}
	// The lowest background budget is the extreme one.
	highestSettings = node.TuningOptions{CommitDelay: tuning.MaxCommitDelay, BatchSize: tuning.MaxBatchSize,
		BackgroundBudget: tuning.MinBackgroundBudget}
)

func TestTuningBatchSize(t *testing.T) {
	for _, test := range []struct {
		options          node.TuningOptions
		flights, entries uint64 // entries are for about 900 KiB
	}{{node.TuningOptions{}, 4, 15}, {lowestSettings, 16, 58}, {highestSettings, 1, 4}} {
		fs := newSlow(vfs.NewMem())
		n := testnode.Start(t, node.Options{FS: fs, Shards: 1, Tuning: test.options})
		events := newProbeEvents(1000)
		send := func(count int) *waiting {
			w := &waiting{Batch: &actors.Batch{}, done: make(chan struct{})}
			w.Done = func(*actors.Batch) { close(w.done) }
			for range count {
				w.Events = append(w.Events, events.next())
			}
			turns := n.Stats().Turns + uint64(count)
			if err := n.Publish(t.Context(), 1, w.Batch, true); err != nil {
				t.Fatal(err)
			}
			tasks.Poll(t.Context(), time.Millisecond, func() bool { return n.Stats().Turns == turns })
			return w
		}
		before := n.Stats().Entries
		send(900).wait(t)
		if got := n.Stats().Entries - before; got < test.entries*8/10 || got > test.entries*12/10 {
			t.Errorf("%+v: %d entries, want about %d", test.options, got, test.entries)
		}

		events, before = newProbeEvents(1), n.Stats().Entries
		fs.mu.Lock()
		for range 20 {
			send(1)
		}
		if got := n.Stats().Entries - before; got != test.flights {
			t.Errorf("%+v: %d entries in flight, want %d", test.options, got, test.flights)
		}
		fs.mu.Unlock()
		n.Kill()
	}
}

// The bounds are lower bounds, so a slow machine cannot break them.
func TestTuningDelayAndBudget(t *testing.T) {
	n := testnode.Start(t, node.Options{Shards: 4, Tuning: highestSettings})
	defer n.Kill()
	start := time.Now()
	for range 30 {
		n.Engine().Refresh(t.Context()) // two inputs, so the next pass is delayed
	}
	if took := time.Since(start); took < 15*tuning.MaxCommitDelay {
		t.Errorf("30 passes of the Raft loop took only %v", took)
	}
	start = time.Now()
	err := n.Engine().Admission.Wait(t.Context(), admission.Rebalance, tuning.MinBackgroundBudget/2)
	if took := time.Since(start); err != nil || took < 300*time.Millisecond {
		t.Errorf("half a second's budget took %v: %v", took, err)
	}
}

func TestTuningKeepsAcknowledgedEvents(t *testing.T) {
	t.Parallel()
	for _, options := range []node.TuningOptions{lowestSettings, highestSettings} {
		fs := vfs.NewCrashableMem()
		n := testnode.Start(t, node.Options{Shards: 4, FS: fs, Tuning: options})
		const total = 4000
		acknowledged := make(chan actors.Event, total)
		var wg sync.WaitGroup
		events := make([]actors.Event, total)
		for i := range events {
			events[i] = charge(t, fmt.Sprint("a", i%50), fmt.Sprint("tx", i), fmt.Sprint("m", i%7), 1)
		}
		wg.Go(func() {
			for _, e := range events {
				b := &actors.Batch{Events: []actors.Event{e}, Done: func(b *actors.Batch) {
					if b.Refused == actors.Folded {
						acknowledged <- e
					}
				}}
				_ = n.Publish(t.Context(), n.Table().Shard("", e.Kind.Name, e.Key), b, true) // fails after the kill
			}
		})
		var safe []actors.Event
		for len(safe) < total/2 || len(acknowledged) > 0 {
			safe = append(safe, <-acknowledged)
		}
		crashed := fs.CrashClone(vfs.CrashCloneCfg{}) // drops everything that is not synced
		n.Kill()
		wg.Wait()

		n = testnode.Start(t, node.Options{Shards: 4, FS: crashed})
		for i, r := range publish(t, n, safe...) {
			if !r.Duplicate {
				t.Fatalf("%+v: acknowledged event %s was lost", options, safe[i].ID)
			}
		}
		n.Kill()
	}
}
