package actors_test

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
)

func (r *rig) deletion(key string, want actors.Outcome) *actors.Settle {
	return writeCall(func(w actors.Writer) {
		if got := w.Delete("cart", key); got.Outcome != want {
			r.t.Errorf("deleting %s: %+v, want %v", key, got, want)
		}
	})
}

func (r *rig) commands(key string, commands ...string) *actors.Batch {
	b := &actors.Batch{}
	for _, c := range commands {
		b.Events = append(b.Events, r.event(key, command(c)))
	}
	return b
}

func (r *rig) asking(key, id, text string) *actors.Batch {
	b := r.commands(key, text)
	b.Ask, b.Events[0].ID = true, id
	return b
}

func (r *rig) wantKeys(want ...string) {
	r.t.Helper()
	list := &actors.List{Kind: "cart", Limit: 1000}
	r.step(&actors.Read{List: list})
	if !slices.EqualFunc(list.Grains, want, func(g actors.ListedGrain, key string) bool { return g.Key == key }) {
		r.t.Fatalf("grains %v, want %v", list.Grains, want)
	}
}

func TestUncommittedDeletionStopsRemindersAndDeadLetters(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	r.tell(actors.DeadLettered, "a", "fail")
	r.tell(actors.Folded, "a", "remind 2")
	r.w.now += 2 * time.Hour.Microseconds()
	retry := &actors.Settle{Kind: "cart", Key: "a", Seq: 1, Retry: true}
	r.step(r.commands("a", "send b"), r.deletion("a", actors.Folded), r.deletion("a", actors.NotFound),
		r.deletion("b", actors.NotFound), retry, actors.Tick{})
	for range 2 {
		r.step(actors.Tick{})
		r.wantKeys("b")
		r.wantCount("b", 0, 1)
		if retry.Failed != actors.NotFound || r.shard.OpenDeadLetters() != 0 {
			t.Fatalf("retry: %v; %d dead letters", retry.Failed, r.shard.OpenDeadLetters())
		}
		r.restart(cart(1))
	}
}

func TestKeyReusedBeforeTheDeletionCommits(t *testing.T) {
	for _, old := range []int{1, 2, 3, 10, 40} {
		r := newRig(t, cart(1), actors.Config{CheckpointRecords: 1})
		r.tell(actors.Folded, "a", times(old, "add 100")...)
		r.must(r.shard.Close())
		r.step(r.commands("a", "delete", "add 50", "delete", "add 1", "add 2", "fail", "add 4"))
		for range 2 {
			r.wantCount("a", 0, 7)
			r.wantCount("a", 2, 3)
			r.wantCount("witness", 0, 2)
			r.restart(cart(1))
		}
	}
}

func TestRetriedEventDoesNotRecreateADeletedGrain(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	produced := func(epoch uint64) *actors.Batch {
		b := r.commands("a", "add 1")
		b.Link, b.Events[0].Sequence = &actors.Link{Producer: "p", Epoch: epoch}, 1
		return b
	}
	last := r.asking("a", "2", "delete")
	r.step(produced(1), r.asking("a", "1", "defer"), last)
	if got := last.Results[0]; got.Seq != 3 || got.Reply == nil {
		t.Errorf("the deleting turn: %+v", got)
	}
	for _, b := range []*actors.Batch{produced(2), r.asking("a", "1", "defer"), r.asking("a", "2", "delete")} {
		if r.step(b); !b.Results[0].Duplicate || b.Results[0].Outcome != actors.Folded || r.shard.Asking() != 0 {
			t.Errorf("retry: %+v; %d waiting", b.Results[0], r.shard.Asking())
		}
	}
	r.wantKeys("witness")
}

func TestReplyForADeletedGrainMissesItsSuccessor(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	var tokens []string
	for i := range 3 {
		id, state := strconv.Itoa(i), &probev1.Reply{}
		r.step(r.asking("a", id, "defer"))
		r.must(proto.Unmarshal(r.get("a", 0).Get.State, state))
		if tokens = append(tokens, state.GetBy()); i < 2 {
			if r.step(r.deletion("a", actors.Folded)); r.shard.Asking() != 0 {
				t.Fatal("a caller still waits for the deleted grain")
			}
			r.w.now += 1000
			r.restart(cart(1))
		}
	}
	r.tell(actors.Folded, "b", "answer "+tokens[0], "answer "+tokens[1])
	r.restart(cart(1))
	r.tell(actors.Folded, "b", "answer "+tokens[0], "answer "+tokens[1], "answer "+tokens[2])
	current, stale := r.asking("a", "2", "defer"), r.asking("a", "0", "defer")
	r.step(current, stale)
	r.contains(string(current.Results[0].Reply), tokens[2])
	if stale.Results[0].Reply != nil || tokens[1] == tokens[2] {
		t.Errorf("tokens %q; the deleted grain's event got the reply %q", tokens, stale.Results[0].Reply)
	}
	r.wantCount("a", 1, 0) // replay reproduces the token
}

func TestDeleteSuspendedGrain(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	r.tell(actors.Folded, "a", "add 1")
	r.restart(cart(2))
	r.wantSuspended("a")
	r.step(r.deletion("a", actors.Folded), r.commands("a", "add 3"))
	if r.wantCount("a", 0, 6); r.shard.Suspended() != 0 {
		t.Error("the grain is still listed as suspended")
	}
}

func TestDeleteIdle(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	var inputs []any
	for i := range 300 {
		inputs = append(inputs, r.commands(strconv.Itoa(i), "add 1"))
	}
	r.step(append(inputs, r.commands("1 failed", "fail"), r.commands("reminded", "remind 1"))...)
	r.w.now += 2 * time.Minute.Microseconds()
	r.tell(actors.Folded, "7", "add 1")
	total, after := 0, ""
	for more := true; more; more = after != "" {
		r.step(r.commands("0", "add 1"), writeCall(func(w actors.Writer) {
			n, next, err := w.DeleteIdle("cart", after, time.Minute)
			r.must(err)
			total, after = total+n, next
		}))
	}
	if r.wantKeys("0", "1 failed", "7", "reminded"); total != 298 {
		t.Errorf("%d deleted", total)
	}
}

func TestUncommittedDeletionSurvivesMemoryPressure(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{MemoryBudget: 1})
	r.tell(actors.Folded, "a", "add 100")
	r.step(r.deletion("a", actors.Folded), r.commands("b", "add 1"), actors.Idle{}, r.commands("a", "add 1"))
	r.wantCount("a", 0, 1)
}

func TestSharedStateOfADeletedGrainIsIgnored(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	r.tell(actors.Folded, "a", "add 100")
	var shared actors.Sharing
	if r.shard.Share(&shared); len(shared.States) != 1 {
		t.Fatalf("%d shared states", len(shared.States))
	}
	r.step(r.deletion("a", actors.Folded), r.commands("a", "add 1"))
	r.step(actors.Lost{})
	r.shard.TakeStates(r.w.now, shared.States)
	r.step(actors.Lead{Term: 1, Round: 2}, r.commit(nil))
	r.wantCount("a", 0, 1)
}
