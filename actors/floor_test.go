package actors_test

import (
	"fmt"
	"math"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/typepb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/persistence"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
)

// dropLog seals and deletes the log, including the snapshots that this causes, and returns where it now starts.
func (r *rig) dropLog() uint64 {
	for range 2 {
		m, err := r.w.store.Manifest(1)
		r.must(err)
		r.step(sealing(m, r.shard.Applied()))
	}
	r.w.shards[0].log.Applied(r.shard.Applied())
	r.step(actors.Truncate{Index: math.MaxUint64})
	start, err := r.w.store.Truncated(1)
	r.must(err)
	return start.Index
}

func (r *rig) mustDropLog() {
	r.t.Helper()
	if want, got := r.shard.Applied(), r.dropLog(); got < want {
		r.t.Fatalf("the log is truncated to %d, want at least %d", got, want)
	}
}

func TestFloorRaisesTheStoreFormat(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	r.tell(actors.Folded, "a", "size 3000") // too large for a head snapshot, which has format 5
	if r.mustDropLog(); r.w.store.Identity().Format != 3 {
		t.Fatal("an earlier release would open the truncated store")
	}
}

func TestFloorWaitsForUndeliveredSends(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	var lost actors.Effects
	r.must(r.shard.Step(r.w.now, &actors.Batch{Events: []actors.Event{r.event("a", command("send b"))}}, &lost))
	r.must(r.shard.Step(r.w.now, actors.Idle{}, &lost))
	r.must(r.shard.Step(r.w.now, r.commit(lost.Proposals[0].Data), &lost))
	if sent, start := r.shard.Applied(), r.dropLog(); start != sent-1 {
		t.Fatalf("the log is truncated to %d, with an undelivered send at %d", start, sent)
	}
	r.restart(cart(1))
	r.mustDropLog()
	r.wantCount("b", 0, 1)
}

func TestFloorKeepsGrainsThatCannotBeLoaded(t *testing.T) {
	other := cart(1)
	other.Name = "other"
	for _, binary := range []grains.Kind[*probev1.Reply]{other, cart(2)} {
		r := newRig(t, cart(1), actors.Config{FloorStepBytes: 1})
		for range 4 {
			r.tell(actors.Folded, "a", times(3, "add 1")...)
		}
		r.restart(binary)
		r.mustDropLog()
		r.restart(cart(1))
		r.wantCount("a", 0, 12)
	}
}

func TestRepairBelowFloor(t *testing.T) {
	kind := cart(1)
	r := newRig(t, kind, actors.Config{})
	r.tell(actors.Folded, "a", append(times(8, "add 1"), "random", "add 5")...)
	r.restart(kind)
	r.mustDropLog()
	r.repair(actors.Folded, "a", actors.Repair{Base: 8, Replayed: 2})
	r.mustDropLog()
	r.restart(kind)
	r.wantCount("a", 0, 13)
}

func TestRepairDoesNotReplayFromNothing(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	r.tell(actors.Folded, "a", "size 1", "add 1")
	r.mustDropLog()
	type incompatible = *typepb.Option
	handle := grains.On(func(*grains.Turn, incompatible, *probev1.Passed) error { return nil })
	r.restart(grains.Kind[incompatible]{Name: "cart", Version: 1, Handlers: grains.Handlers[incompatible]{handle}})
	r.repair(actors.Unrunnable, "a", actors.Repair{})
	r.repair(actors.Folded, "a", actors.Repair{Reset: true, Skipped: 2})
}

func TestLargeStatesBelowFloor(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	r.tell(actors.Folded, "a", "add 3", "size 600000")
	r.tell(actors.Folded, "b", "add 4", "size 3000")
	r.must(r.shard.Close())
	r.mustDropLog()
	index, err := r.w.store.OpenIndex(1, 1)
	r.must(err)
	if _, state, err := index.Heads.Load(persistence.AppendGrain(nil, "", "cart", "b")); err != nil || state.Seq != 0 {
		t.Fatalf("the state is stored beside its pinned snapshot: %v", err)
	}
	r.restart(cart(2)) // it would fail any replay
	r.wantCount("a", 0, 3)
	r.wantCount("b", 0, 4)
}

func TestStatelessGrainGetsStateBelowFloor(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	handle := grains.On(func(*grains.Turn, grains.NoState, *probev1.Passed) error { return nil })
	r.restart(grains.Kind[grains.NoState]{Name: "cart", Version: 1, Handlers: grains.Handlers[grains.NoState]{handle}})
	counts := []int{3, 256, 300}
	for _, n := range counts {
		r.tell(actors.Folded, fmt.Sprint(n), times(n, "add 1")...)
	}
	if r.mustDropLog(); r.shard.Stats.Snapshots != 0 {
		t.Fatal("stateless grains were snapshotted")
	}
	stateful := cart(1)
	stateful.Version = 2
	r.restart(stateful)
	for _, n := range counts {
		r.tell(actors.Folded, fmt.Sprint(n), "add 7")
		r.restart(stateful)
		r.wantCount(fmt.Sprint(n), 0, 7)
	}
}

func TestChangedHandlerStaysDetectedBelowFloor(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	r.exhaustChecks()
	r.tell(actors.Folded, "undigested", "add 5")
	r.restart(cart(2))
	r.mustDropLog()
	r.restart(cart(2))
	r.wantSuspended("undigested")
	r.restart(cart(1))
	r.wantCount("undigested", 0, 5)
}

func TestFloorRisesOnFullDisk(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	var fx actors.Effects
	r.must(r.shard.Step(r.w.now, sealing(persistence.Manifest{}, 1), &fx))
	r.must(r.shard.Step(r.w.now, r.commit(fx.Proposals[0].Data), &fx))
	for want, idle := range []actors.Idle{{Hold: true}, {Hold: true, Reclaim: true}} {
		fx.Reset()
		if r.must(r.shard.Step(r.w.now, idle, &fx)); len(fx.Proposals) != want {
			t.Fatalf("%+v: %d proposals, want %d", idle, len(fx.Proposals), want)
		}
	}
}

func TestResolvedDeadLetterBelowFloor(t *testing.T) {
	r := newTieredRig(t)
	r.tell(actors.DeadLettered, "a", "fail", "fail")
	r.seal(100)
	retry := &actors.Settle{Kind: "cart", Key: "a", Seq: 1, Retry: true}
	r.step(retry, &actors.Settle{Kind: "cart", Key: "a", Seq: 2})
	if r.step(retry); retry.Failed != actors.NotOpen {
		t.Fatalf("second retry: %v", retry.Failed)
	}
	for seq, want := range map[uint64]string{1: "retried 3", 2: "dropped 0"} {
		l := &actors.DeadLetter{Kind: "cart", Key: "a", Seq: seq}
		read := r.finish(&actors.Read{DeadLetter: l})
		if fmt.Sprint(l.Settled, " ", l.RetriedAs) != want || l.Record.Seq != seq {
			t.Errorf("#%d: %+v, want %s: %s", seq, l, want, read.Why)
		}
	}
}

func TestFloorPinsSmallUpdatesOfLargeStates(t *testing.T) {
	kind := cart(1)
	kind.SmallUpdates, kind.SnapshotEvery = true, 0
	for name, c := range map[string]struct {
		size, updates int
		idle          time.Duration
		snapshots     uint64
	}{
		"small state":            {1000, 1, 0, 1},
		"few updates":            {50_000, 16, 0, 0},
		"many updates":           {50_000, 17, 0, 1},
		"updates outweigh state": {3000, 10, 0, 1},
		"old snapshot":           {50_000, 1, 25 * time.Hour, 1},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, kind, actors.Config{})
			r.tell(actors.Folded, "a", fmt.Sprint("size ", c.size))
			r.exhaustChecks()
			r.mustDropLog()
			r.w.now += c.idle.Microseconds()
			before := r.shard.Stats.Snapshots
			for range c.updates {
				r.tell(actors.Folded, "filler0", "add 1") // the first two turns after a checkpoint get a digest
				r.tell(actors.Folded, "filler1", "add 1")
				r.tell(actors.Folded, "a", "add 1")
				r.mustDropLog()
			}
			if got := r.shard.Stats.Snapshots - before - 2*uint64(c.updates); got != c.snapshots {
				t.Errorf("%d snapshots, want %d", got, c.snapshots)
			}
			r.restart(kind)
			r.wantCount("a", 0, uint64(c.updates))
		})
	}
}

func TestEvictedStateLoadsFromItsHead(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	r.tell(actors.Folded, "a", "add 3")
	r.mustDropLog()
	r.cfg.Pool = actors.NewPool(1)
	r.restart(cart(1))
	r.wantCount("a", 0, 3)
	r.step(actors.Checkpoint{})
	index, err := r.w.store.OpenIndex(1, 1)
	r.must(err)
	_, state, err := index.Heads.Load(persistence.AppendGrain(nil, "", "cart", "a"))
	if err != nil || !state.Inline {
		t.Fatalf("the head has no state: %v", err)
	}
}
