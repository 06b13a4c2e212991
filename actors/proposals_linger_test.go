package actors_test

import (
	"testing"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/persistence"
)

func TestSendsLingerUntilTheyAreAwaited(t *testing.T) {
	tail := func(f persistence.Filter) func(*rig) {
		return func(r *rig) { r.step(&actors.Read{Tail: &actors.Tail{After: r.shard.Applied(), Filter: f}}) }
	}
	for name, test := range map[string]struct {
		then    func(*rig)
		commits bool
	}{
		"nothing":      {func(r *rig) { r.step(actors.Idle{}) }, false},
		"a call":       {func(r *rig) { r.wantServed("1:", "b x") }, false},
		"a tick":       {func(r *rig) { r.step(actors.Tick{}) }, true},
		"a client":     {func(r *rig) { r.tell(actors.Folded, "c", "add 1") }, true},
		"a read":       {func(r *rig) { r.wantCount("b", 0, 1) }, true},
		"a subscriber": {tail(persistence.Filter{Kind: "cart"}), true},
		"a waiting sender": {func(r *rig) {
			r.shard.Hurry()
			r.step(actors.Idle{})
		}, true},
		"a leadership transfer": {func(r *rig) { r.step(actors.Idle{Hold: true}) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, servingCart(), actors.Config{Linger: true})
			r.tell(actors.Folded, "a", "send b")
			if r.shard.Quiet() || !r.shard.Awake(r.w.now) {
				t.Fatal("the send did not linger, or the shard asks for no tick")
			}
			test.then(r)
			if applied, delivered := r.shard.Delivered(); (delivered == applied) != test.commits {
				t.Errorf("delivered through %d of %d", delivered, applied)
			}
		})
	}
}
