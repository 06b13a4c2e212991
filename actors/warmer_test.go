package actors_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/granary-dev/granary/actors"
)

// TestShare: a replica that a leader shares the states of its busy grains with has them in memory, as of the last entry, when it leads.
// States that rest on records that may never be committed are not shared.
func TestShare(t *testing.T) {
	w := newWorld(t, 1, 1<<24, 4, 1<<20) // no checkpoint: what is shared is followed by all that comes then
	defer w.close()
	r := w.shards[0]
	r.lead()
	const grains = 600
	publish := func(events int, words string) {
		for i := range events {
			w.publish(&actors.Batch{Events: []actors.Event{w.event(fmt.Sprint("k", i%grains), fmt.Sprintf(words, i), fmt.Sprintf(words, i))}})
			w.settle()
		}
	}
	publish(5*grains, "+%d")
	parts := 1
	for r.shard.Share(&r.shared) {
		parts++
	}
	if len(r.shared.States) != grains || parts < 2 || r.shared.Index != r.shard.Applied() {
		t.Errorf("%d states as of entry %d, in %d parts", len(r.shared.States), r.shared.Index, parts)
	}
	before := r.shard.Stats.Activations
	if r.warm(); r.shard.Stats.Activations != before {
		t.Error("a leader takes what was shared")
	}
	publish(grains/2, "+more%d") // the other one has to follow these, with the snapshots between them
	publish(grains/3, "!no%d")
	publish(grains/4, "+%dx fail")

	var early actors.Sharing
	w.publish(&actors.Batch{Events: []actors.Event{w.event("k0", "+1", "uncommitted")}})
	for range 10 {
		if !r.shard.Share(&early) || len(early.States) > 0 {
			t.Fatal("a state is shared before its records are committed")
		}
	}

	r.crash(0)
	if r.shard.Share(&early) || len(early.States) > 0 {
		t.Error("what a leader was about to share when it was lost is shared")
	}
	loaded := func() uint64 { return r.shard.Stats.Activations }
	if loaded() != grains {
		t.Errorf("%d of %d grains are in memory", loaded(), grains)
	}
	r.lead()
	w.settle()
	w.checkStates()
	publish(grains, "+after%d")
	if loaded() != grains {
		t.Errorf("%d grains were loaded again by the new leader", loaded()-grains)
	}
	w.checkStates()
}

// TestSharedStatesAreChecked: a replica does not believe a state with a flipped bit, and lets those go after a while that it was given for
// nothing.
func TestSharedStatesAreChecked(t *testing.T) {
	w := newWorld(t, 1, 1<<24, 1000)
	defer w.close()
	r := w.shards[0]
	r.lead()
	w.publish(&actors.Batch{Events: []actors.Event{w.event("k", "+1", "1")}})
	w.settle()
	if r.shard.Share(&r.shared) || len(r.shared.States) != 1 {
		t.Fatalf("%d states are shared", len(r.shared.States))
	}
	r.lose()
	good := r.shared.States
	spoiled := slices.Clone(good)
	spoiled[0].State = slices.Clone(spoiled[0].State)
	spoiled[0].State[len(spoiled[0].State)-9] ^= 1
	r.shared.States = append(spoiled, actors.SharedState{Grain: []byte("x"), State: nil})
	r.warm()
	inMemory := func() int { n, _ := r.shard.Activations(); return n }
	if inMemory() != 0 {
		t.Error("a state with a flipped bit is taken")
	}
	r.shared.States = good
	r.warm()
	w.now += 10e6
	if r.step(actors.Tick{}); inMemory() != 1 {
		t.Errorf("%d grains are in memory while the shard is about to lead", inMemory())
	}
	w.now += 10e6
	if r.step(actors.Tick{}); inMemory() != 0 {
		t.Error("a grain stays in memory of a shard that does not lead")
	}
	r.lead()
	w.settle()
	w.checkStates()
}
