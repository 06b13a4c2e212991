package actors_test

import (
	"fmt"
	"testing"

	"github.com/granary-dev/granary/actors"
)

func TestColdStateLoadsWithoutALookup(t *testing.T) {
	r := newRig(t, rarelyUsed(cart(1)), actors.Config{MemoryBudget: 1 << 20})
	r.tell(actors.Folded, "a", "add 1")
	for range 2 {
		r.step(actors.Checkpoint{})
		before := r.shard.Stats.HeadLookups
		r.tell(actors.Folded, "a", "add 1")
		r.wantResident(0)
		if got := r.shard.Stats.HeadLookups - before; got != 0 {
			t.Fatalf("the load searched the store %d times", got)
		}
	}
	r.wantCount("a", 0, 3)
}

func TestColdStateFollowsItsHead(t *testing.T) {
	for want, commands := range [][]string{{"delete"}, {"delete", "add 1"}, {"size 3000", "add 1"}, {"add 2"}} {
		r := newRig(t, rarelyUsed(cart(1)), actors.Config{MemoryBudget: 8 << 10})
		r.tell(actors.Folded, "a", "add 1")
		for _, c := range commands {
			r.step(actors.Checkpoint{})
			r.tell(actors.Folded, "a", c)
		}
		r.step(actors.Checkpoint{})
		r.wantCount("a", 0, uint64(want))
	}
}

func TestColdStatesStayWithinTheBudget(t *testing.T) {
	const keys = 200
	r := newRig(t, rarelyUsed(cart(1)), actors.Config{MemoryBudget: 16 << 10})
	for i := range keys {
		r.tell(actors.Folded, fmt.Sprint(i), "size 500")
	}
	r.step(actors.Checkpoint{})
	r.step(actors.Idle{})
	before := r.shard.Stats.HeadLookups
	for i := range keys {
		r.wantCount(fmt.Sprint(i), 0, 0)
	}
	if got := r.shard.Stats.HeadLookups - before; got < keys-16 {
		t.Errorf("%d of %d states were in memory", keys-got, keys)
	}
}
