package actors_test

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/persistence"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
)

func rarelyUsed(kind grains.Kind[*probev1.Reply]) grains.Kind[*probev1.Reply] {
	kind.RarelyUsed = true
	return kind
}

// wantStoredKeys counts the stored keys that name a grain.
func (r *rig) wantStoredKeys(key string, want int) {
	r.t.Helper()
	r.step(actors.Checkpoint{})
	export, err := r.w.store.Export(1)
	r.must(err)
	defer export.Close()
	var keys [][]byte
	r.must(export.Pages(func(page []persistence.Pair) error {
		for _, p := range page {
			if bytes.Contains(p.Key, []byte("cart\x00"+key)) {
				keys = append(keys, p.Key)
			}
		}
		return nil
	}))
	if len(keys) != want {
		r.t.Fatalf("%s has the keys %q, want %d", key, keys, want)
	}
}

func (r *rig) wantResident(want int) {
	r.t.Helper()
	if got, _ := r.shard.Activations(); got != want {
		r.t.Fatalf("%d grains are in memory, want %d", got, want)
	}
}

func TestIdleSmallGrainHasOneKey(t *testing.T) {
	for _, kind := range []grains.Kind[*probev1.Reply]{cart(1), rarelyUsed(cart(1))} {
		r := newRig(t, kind, actors.Config{})
		total := 0
		for _, n := range []int{1, 1, 8, 3, 40} {
			r.tell(actors.Folded, "a", times(n, "add 1")...)
			total += n
			r.mustDropLog()
			r.wantStoredKeys("a", 1)
			r.restart(kind)
			r.wantCount("a", 0, uint64(total))
		}
		r.tell(actors.Folded, "a", "size 3000")
		r.mustDropLog()
		r.wantStoredKeys("a", 4)
		r.tell(actors.Folded, "a", "size 1")
		r.mustDropLog()
		r.wantStoredKeys("a", 1)
		r.tell(actors.Folded, "a", append(times(5, "add 1"), "delete")...)
		r.wantStoredKeys("a", 2) // the pending erasure
	}
}

func TestRarelyUsedGrainsLeaveMemory(t *testing.T) {
	r := newRig(t, rarelyUsed(cart(1)), actors.Config{})
	for range 3 {
		r.tell(actors.Folded, "a", "add 1")
		r.wantResident(0)
		r.wantStoredKeys("a", 1)
	}
	before := r.shard.Stats
	r.mustDropLog()
	if after := r.shard.Stats; after.Activations != before.Activations || after.Snapshots != before.Snapshots {
		t.Fatalf("the floor loaded or snapshotted the grain: %+v", after)
	}
	r.tell(actors.Folded, "a", "add 1")
	r.tell(actors.Folded, "burst", times(5, "add 1")...)
	r.wantResident(2)
	if got := r.shard.Stats.Snapshots - before.Snapshots; got != 3 {
		t.Fatalf("%d snapshots, want those of the burst's first 3 events", got)
	}
}

// The grain cannot be snapshotted again, so its next record must preserve the snapshot in its head.
func TestDeadLetterKeepsTheSnapshotInTheHead(t *testing.T) {
	other := cart(1)
	other.Name = "other"
	for _, belowFloor := range []bool{false, true} {
		r := newRig(t, rarelyUsed(cart(1)), actors.Config{})
		r.tell(actors.Folded, "a", "add 5")
		if belowFloor {
			r.mustDropLog()
		}
		r.restart(other)
		r.tell(actors.Folded, "sender", "send a")
		r.mustDropLog()
		r.restart(cart(1))
		r.wantCount("a", 0, 5)
	}
}

func TestGrainWaitsForItsSnapshotBeforeLeaving(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{MemoryBudget: 1})
	r.tell(actors.Folded, "a", "add 5")
	var fx actors.Effects
	r.must(r.shard.Step(r.w.now, sealing(persistence.Manifest{}, r.shard.Applied()), &fx))
	r.must(r.shard.Step(r.w.now, r.commit(fx.Proposals[0].Data), &fx))
	r.must(r.shard.Step(r.w.now, actors.Idle{}, &fx)) // proposes the snapshot and the floor
	inputs := []any{&actors.Batch{Events: []actors.Event{r.event("a", command("add 1"))}}}
	for _, p := range fx.Proposals[1:] {
		inputs = append(inputs, r.commit(p.Data))
	}
	r.step(inputs...)
	r.wantStoredKeys("a", 2) // its head, and the snap key of the spill
}

func TestSendCreatesAnIndexEntry(t *testing.T) {
	kind := rarelyUsed(receipt(1))
	r := newRig(t, kind, actors.Config{})
	var sends []string
	for i := range 10 {
		sends = append(sends, fmt.Sprint("send id", i))
	}
	r.tell(actors.Folded, "sender", sends...)
	r.mustDropLog()
	if s := r.shard.Stats; s.Activations != 1 || s.IndexEntries != 10 {
		t.Fatalf("want only the sender activated: %+v", s)
	}
	r.wantStoredKeys("id0", 1)
	r.tell(actors.Folded, "sender", "send id0", "send twice", "send twice")
	before := r.shard.Stats.Activations
	r.mustDropLog()
	if loads := r.shard.Stats.Activations - before; loads != 0 {
		t.Fatalf("the floor loaded %d grains that have two events", loads)
	}
	r.restart(kind)
	r.wantCount("id0", 0, 2)
	r.wantCount("id1", 0, 1)
	r.wantCount("twice", 0, 2)
}

func TestHeadSnapshotReplacesTheKeysOfALargeState(t *testing.T) {
	kind := rarelyUsed(cart(1))
	r := newRig(t, kind, actors.Config{})
	r.tell(actors.Folded, "a", "size 3000")
	r.mustDropLog()
	before := r.w.store.Identity().Format

	r.tell(actors.Folded, "a", "size 1", "add 1")
	r.mustDropLog()
	r.wantStoredKeys("a", 1)
	if after := r.w.store.Identity().Format; before != 3 || after != 5 {
		t.Fatalf("the store's format went from %d to %d", before, after)
	}
	r.restart(kind)
	r.wantCount("a", 0, 1)
}

func TestCoveredTurnMustLeaveAValidState(t *testing.T) {
	for _, kind := range []grains.Kind[*probev1.Reply]{cart(1), receipt(1)} {
		r := newRig(t, rarelyUsed(kind), actors.Config{})
		r.tell(actors.DeadLettered, "a", "garble")
		r.tell(actors.Folded, "a", "add 1")
		r.wantCount("a", 0, 1)
	}
}

func TestLoadStartsAtASpilledSnapshot(t *testing.T) {
	r := newRig(t, rarelyUsed(receipt(1)), actors.Config{})
	r.tell(actors.Folded, "a", "add 5", "size 1")
	r.step(actors.Checkpoint{})
	r.restart(rarelyUsed(receipt(2))) // it would fail a replay of the first event
	r.wantCount("a", 0, 5)
}
