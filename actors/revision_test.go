package actors_test

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
)

func (r *rig) readKnown(known actors.Revision) *actors.Read {
	return &actors.Read{Get: &actors.Get{Kind: r.kind, Key: "a", Known: &known}}
}

func TestStateIsOmittedOnlyWhileUnchanged(t *testing.T) {
	kind := cart(1)
	r := newRig(t, kind, actors.Config{})
	var known actors.Revision
	expect := func(after string, changed bool, count uint64) {
		t.Helper()
		for _, changed := range []bool{changed, false} {
			rd, state := r.readKnown(known), &probev1.Reply{}
			r.step(rd)
			r.must(proto.Unmarshal(rd.Get.State, state))
			if rd.Failed != actors.Folded || rd.Get.Unchanged() == changed || state.Count != count {
				t.Fatalf("after %s: %+v, count %d: %s", after, rd.Get, state.Count, rd.Why)
			}
			known, count = rd.Get.Revision(), 0
		}
	}
	r.tell(actors.Folded, "a", "add 1")
	expect("the first turn", true, 1)
	r.tell(actors.Folded, "b", "add 1")
	r.restart(kind)
	expect("a restart", false, 0)
	r.tell(actors.Folded, "a", "delete", "add 2")
	expect("a deletion and the same seq", true, 2)
	r.step(writeCall(func(w actors.Writer) {
		state, _ := proto.Marshal(&probev1.Reply{Count: 3})
		w.Rebuild(actors.Rebuilt{Kind: "cart", Key: "a", Version: 1, Seq: known.Seq, Index: known.Index, State: state})
	}))
	expect("a rebuild", true, 3)
	r.tell(actors.Folded, "a", "add 1", "random")
	expect("more turns", true, 4)
	r.restart(kind) // the replay differs
	rd := r.readKnown(known)
	r.step(rd)
	r.contains(rd.Why, "cart/a is suspended")
	r.repair(actors.Folded, "a", actors.Repair{Reset: true, Base: 2, Skipped: 2})
	expect("a repair", true, 3)
}

// A caller remembers a revision only from an answer, and trusts it only on another. Neither may precede the commit
// and the confirmation of leadership.
func TestKnownStateWaitsLikeAnyRead(t *testing.T) {
	for _, uncommitted := range []bool{false, true} {
		r := newRig(t, cart(1), actors.Config{})
		r.tell(actors.Folded, "a", "add 1")
		rd := r.readKnown(r.get("a", 0).Get.Revision())
		inputs := []any{rd, actors.Idle{}, &actors.Committed{}}
		if rd.Stale = uncommitted; uncommitted {
			inputs = append([]any{&actors.Batch{Events: []actors.Event{r.event("a", command("add 1"))}}}, inputs...)
		}
		var fx actors.Effects
		for _, in := range inputs {
			r.must(r.shard.Step(r.w.now, in, &fx))
		}
		answered := len(fx.Reads) > 0
		r.must(r.shard.Step(r.w.now, actors.Lost{}, &fx))
		if answered || rd.Failed != actors.Unavailable || rd.Get.Unchanged() == uncommitted {
			t.Errorf("uncommitted %v: answered %v, outcome %v, %+v", uncommitted, answered, rd.Failed, rd.Get)
		}
	}
}

func TestStandaloneReadWaitsOnlyForCommits(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{OneLog: true})
	answers := func(inputs ...any) int {
		var fx actors.Effects
		for _, in := range append(inputs, actors.Idle{}) {
			r.must(r.shard.Step(r.w.now, in, &fx))
		}
		return len(fx.Reads)
	}
	write := &actors.Batch{Events: []actors.Event{r.event("a", command("add 1"))}}
	if answers(r.readKnown(actors.Revision{})) != 1 || answers(write, r.readKnown(actors.Revision{})) != 0 {
		t.Error("a read waited for a confirmation, or did not wait for a commit")
	}
}
