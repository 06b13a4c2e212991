package actors_test

import (
	"testing"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/persistence"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
)

func TestStatelessKindGainsState(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	handle := grains.On(func(t *grains.Turn, _ grains.NoState, _ *probev1.Passed) error {
		if t.Key() == "broken" {
			panic("as told")
		}
		return nil
	})
	r.restart(grains.Kind[grains.NoState]{Name: "cart", Version: 1, Handlers: grains.Handlers[grains.NoState]{handle}})
	r.tell(actors.Folded, "a", times(264, "add 1")...)
	r.tell(actors.DeadLettered, "broken", "add 5")
	if n := r.shard.Stats.Snapshots; n != 0 {
		t.Fatalf("%d snapshots, want none", n)
	}
	r.must(r.shard.Close())
	index, err := r.w.store.OpenIndex(1, 1)
	r.must(err)
	grain := persistence.AppendGrain(nil, "", "cart", "a")
	if head, state, err := index.Heads.Load(grain); err != nil || head.Seq != 264 || state.Seq != 0 {
		t.Fatalf("head %+v, stored state %+v, error %v", head, state, err)
	}
	if _, above, err := index.Snapshots.BySeq(grain, 100); err != nil || above.Seq != 256 {
		t.Fatalf("seek point %+v, error %v", above, err)
	}

	stateful := cart(1)
	stateful.Version, stateful.Earlier = 2, []grains.Logic[*probev1.Reply]{{Version: 1, Handlers: stateful.Handlers}}
	r.restart(stateful)
	r.tell(actors.Folded, "a", "add 7")
	r.step(&actors.Settle{Kind: "cart", Key: "broken", Seq: 1, Retry: true})
	r.restart(stateful)
	r.wantCount("a", 260, 0)
	r.wantCount("a", 0, 7)
	r.wantCount("broken", 0, 5)
}
