package actors_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/grains"
)

func TestSnapshotsFollowTheStateSize(t *testing.T) {
	small, large := "add 1", "add 1"+strings.Repeat(" ", 1000)
	for _, test := range []struct {
		name         string
		every, state int
		event        string
		least, most  uint64 // snapshots in 2,048 records
	}{
		{"small state", 0, 10, small, 32, 32},
		{"medium state", 0, 2000, small, 3, 8},
		{"medium state with large events", 0, 4000, large, 32, 32},
		{"large state", 0, 500_000, small, 2, 2},
		{"explicit interval", 64, 500_000, small, 32, 32},
	} {
		for _, budget := range []int64{1 << 30, 1} { // with 1, the grain is evicted after every batch
			t.Run(fmt.Sprint(test.name, ", budget ", budget), func(t *testing.T) {
				kind := cart(1)
				kind.SnapshotEvery = test.every
				r := newRig(t, kind, actors.Config{MemoryBudget: budget})
				r.tell(actors.Folded, "a", fmt.Sprint("size ", test.state))
				for range 23 {
					r.tell(actors.Folded, "a", times(89, test.event)...)
				}
				if n := r.shard.Stats.Snapshots; n < test.least || n > test.most {
					t.Errorf("%d snapshots, want %d to %d", n, test.least, test.most)
				}
			})
		}
	}
}

func TestLongTailsAreReplayed(t *testing.T) {
	kind := cart(1)
	kind.SnapshotEvery = 0
	r := newRig(t, kind, actors.Config{CheckpointRecords: 50})
	r.tell(actors.Folded, "a", "size 500000")
	const turns = 2*grains.DefaultSnapshotLimit - 48
	for range turns / 100 {
		r.tell(actors.Folded, "a", times(100, "add 1")...)
		r.tell(actors.Folded, "b", "add 1")
	}
	r.restart(kind)
	r.wantCount("a", 0, turns)
	r.wantCount("a", 1000, 999)
	r.tell(actors.Folded, "a", times(46, "add 1")...)
	before := r.shard.Stats.Snapshots
	if r.tell(actors.Folded, "a", "add 1"); before != 0 || r.shard.Stats.Snapshots != 1 {
		t.Errorf("%d snapshots before record 2,048 and %d after it, want 0 and 1", before, r.shard.Stats.Snapshots)
	}
}

func TestMemoryFollowsTheStateNotThePayloads(t *testing.T) {
	kind := cart(1)
	kind.SnapshotEvery = 1000
	r := newRig(t, kind, actors.Config{})
	held := func(state int) int64 {
		r.tell(actors.Folded, "a", fmt.Sprint("size ", state))
		r.exhaustChecks()
		_, before := r.shard.Activations()
		r.tell(actors.Folded, "a", times(100, "add 1"+strings.Repeat(" ", 1000))...)
		_, after := r.shard.Activations()
		return after - before
	}
	for _, state := range []int{10, 2000} {
		if grown := held(state); grown > 100 {
			t.Errorf("100 KB of events add %d bytes to a grain whose state stays at %d bytes", grown, state)
		}
	}
	_, before := r.shard.Activations()
	r.tell(actors.Folded, "new", "size 3000")
	if _, after := r.shard.Activations(); after-before < 3000 {
		t.Errorf("a state of 3,000 bytes counts as %d", after-before)
	}
}

func TestAbandonedShardsReturnTheirMemory(t *testing.T) {
	pool := actors.NewPool(1 << 20)
	r := newRig(t, cart(1), actors.Config{Pool: pool})
	r.tell(actors.Folded, "a", "size 3000")
	var shared actors.Sharing
	for r.shard.Share(&shared) {
	}
	leading := pool.Used()
	r.step(actors.Lost{})
	lost := pool.Used()
	r.shard.TakeStates(r.w.now, shared.States)
	r.step(actors.Tick{})
	following := pool.Used()
	r.shard.Abandon(&actors.Effects{})
	if leading == 0 || lost != 0 || following != leading || pool.Used() != 0 {
		t.Errorf("bytes held while leading: %d, after that: %d, with shared states: %d, after Abandon: %d",
			leading, lost, following, pool.Used())
	}
}
