package actors_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
)

func times(n int, command string) []string { return slices.Repeat([]string{command}, n) }

func TestSuspendAndRepair(t *testing.T) {
	for _, c := range []struct {
		repair actors.Repair
		count  uint64
	}{
		{actors.Repair{Base: 8, Replayed: 3}, 13},
		{actors.Repair{Reset: true, Base: 8, Skipped: 3}, 8},
	} {
		kind := cart(1)
		r := newRig(t, kind, actors.Config{})
		r.tell(actors.Folded, "bad", append(times(8, "add 1"), "remind 1", "random", "add 5")...)
		r.restart(kind)
		r.tell(actors.Folded, "good", "send bad", "add 2")
		r.restart(kind)
		if n, letters := r.shard.Suspended(), r.shard.OpenDeadLetters(); n != 1 || letters != 1 {
			t.Fatalf("%d suspended grains and %d dead letters, want one each", n, letters)
		}
		r.w.now += (2 * time.Hour).Microseconds()
		r.step(actors.Tick{})
		r.tell(actors.LogicMissing, "bad", "add 1")
		r.wantCount("good", 0, 2)
		r.repair(actors.NotOpen, "good", actors.Repair{})
		dry := c.repair
		dry.DryRun = true
		r.repair(actors.Folded, "bad", dry)
		r.wantSuspended("bad", "seq 10")

		seq := r.repair(actors.Folded, "bad", c.repair)
		r.repair(actors.NotOpen, "bad", actors.Repair{})
		r.step(actors.Tick{}, &actors.Settle{Kind: "cart", Key: "bad", Seq: 12, Retry: true})
		for range 2 {
			r.wantCount("bad", 0, c.count+101)
			r.wantCount("bad", seq, c.count)
			r.wantCount("bad", 9, 8)
			if r.get("bad", 11).Failed != actors.LogicMissing || r.shard.Suspended() != 0 {
				t.Fatal("a state that cannot be replayed is served, or the grain still counts as suspended")
			}
			r.restart(kind)
		}
	}
}

// A state stored before the repair, and too few records for a regular snapshot, must not hide the replacement.
func TestRepairOverridesStoredState(t *testing.T) {
	kind := cart(1)
	r := newRig(t, kind, actors.Config{})
	r.tell(actors.Folded, "a", "add 5")
	r.must(r.shard.Close())
	r.tell(actors.Folded, "a", "random")
	r.tell(actors.DeadLettered, "a", "fail") // undoing this turn needs a replay
	r.repair(actors.Folded, "a", actors.Repair{DryRun: true, Base: 1, Replayed: 1})
	r.repair(actors.Folded, "a", actors.Repair{Reset: true, Skipped: 2})
	r.restart(kind)
	r.tell(actors.Folded, "a", "add 1")
	r.tell(actors.DeadLettered, "a", "fail")
	r.wantCount("a", 0, 1)
}

func TestSuspendedGrainBlocksNoProducerOrReminder(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	r.tell(actors.Folded, "bad", append(times(5, "remind 1000"), "random")...)
	r.tell(actors.DeadLettered, "bad", "fail")
	b := &actors.Batch{Link: &actors.Link{Producer: "p", Epoch: 1},
		Events: []actors.Event{r.event("bad", command("add 1")), r.event("good", command("remind 1"))}}
	b.Events[0].Sequence, b.Events[1].Sequence = 1, 2
	if r.step(b); b.Refused != actors.Folded || b.Results[0].Outcome != actors.DeadLettered {
		t.Fatalf("%v %+v", b.Refused, b.Results)
	}
	r.w.now += (2 * time.Hour).Microseconds()
	r.step(actors.Tick{})
	r.wantCount("good", 0, 100)
}

func TestRepairFinishesVersionMigration(t *testing.T) {
	first, second := cart(1), cart(2)
	second.Version, second.Earlier = 2, []grains.Logic[*probev1.Reply]{{Version: 1, Handlers: first.Handlers}}
	r := newRig(t, first, actors.Config{})
	r.tell(actors.Folded, "bad", "add 5", "random")
	r.restart(second)
	r.tell(actors.Folded, "good", "send bad")
	r.restart(second)
	r.repair(actors.Folded, "bad", actors.Repair{Replayed: 2})
	if cuts := r.seen.Cuts; len(cuts) != 2 || !cuts[0].Failed || cuts[1].Failed {
		t.Fatalf("migrations: %+v, want one that fails and one that finishes", cuts)
	}
	second.Earlier = nil
	r.restart(second)
	r.wantCount("bad", 0, 5)
}

func TestChangedHandler(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	r.tell(actors.Folded, "digested", "add 5")
	r.exhaustChecks()
	r.tell(actors.Folded, "undigested", "add 5")

	r.restart(cart(2))
	r.contains(fmt.Sprint(r.seen.Mismatches), "Passed", "Version", "Earlier")
	r.wantSuspended("undigested", "in other grains", "Version", "Earlier")
	r.wantSuspended("digested", "Version", "Earlier")
	r.must(r.shard.Close())
	r.tell(actors.Folded, "new1", "add 5")
	r.tell(actors.Folded, "new2", times(9001, "add 5")...) // more than an audit reads
	r.restart(cart(2))
	r.wantSuspended("undigested")

	r.restart(cart(1)) // only what the changed handler wrote stays suspended
	r.wantSuspended("new2")
	r.wantCount("digested", 0, 5)
	r.wantCount("undigested", 0, 5)
}

func TestOneDriftingGrainSuspendsNoOther(t *testing.T) {
	kind := cart(1)
	r := newRig(t, kind, actors.Config{})
	r.tell(actors.Folded, "bad", "drift", "drift")
	r.exhaustChecks()
	r.tell(actors.Folded, "good", "add 5")
	r.restart(kind)
	r.wantSuspended("bad")
	r.wantCount("good", 0, 5)
}

func TestDigestBlamesNoInnocentHandler(t *testing.T) {
	kind := cart(1)
	kind.Handlers = append(kind.Handlers,
		grains.On(func(*grains.Turn, *probev1.Reply, *probev1.Append) error { return nil }))
	r := newRig(t, kind, actors.Config{})
	r.exhaustChecks()
	r.tell(actors.Folded, "bad1", "drift")
	r.tell(actors.Folded, "bad2", "drift")
	for _, key := range []string{"bad1", "bad2", "good"} { // the first two get a digest
		r.step(&actors.Batch{Events: []actors.Event{r.event(key, &probev1.Append{})}})
	}
	r.restart(kind)
	r.wantSuspended("bad1")
	r.wantSuspended("bad2")
	r.wantCount("good", 0, 0)
}

func TestUndecodableStateIsNeverStored(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	r.contains(r.tell(actors.DeadLettered, "checked", "garble"), "not UTF-8")
	r.tell(actors.Folded, "checked", "add 1")
	r.exhaustChecks()
	r.tell(actors.Folded, "short", "add 1", "garble")
	r.tell(actors.Folded, "long", append([]string{"garble"}, times(7, "add 1")...)...)
	r.must(r.shard.Close())
	r.restart(cart(1))
	r.wantSuspended("short", "cannot be stored")
	r.wantSuspended("long", "cannot be stored")
	r.repair(actors.Folded, "long", actors.Repair{Replayed: 7, Skipped: 1})
	r.wantCount("long", 0, 7)
}

// Earlier releases journaled snapshots that they could not decode.
func TestRepairSkipsUndecodableSnapshot(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	r.tell(actors.Folded, "a", times(15, "add 1")...)
	state, err := r.kind.AppendState(nil, &probev1.Reply{Count: 15, By: "\xff"})
	r.must(err)
	e := r.event("a", command("garble"))
	rec := entry.Record{Type: entry.Input, Kind: "cart", Key: []byte("a"), Seq: 16, Back: 1, Logic: 1, Time: r.w.now,
		Event: e.Type.Name, Payload: e.Payload}
	var b entry.Builder
	b.Reset(r.w.now)
	b.Append(&rec)
	rec.Type, rec.Payload = entry.Snapshot, state
	rec.Snapshot = entry.SnapshotMeta{Chunk: 1, Chunks: 1, Digest: xxhash.Sum64(state)}
	b.Append(&rec)
	r.commit(b.Close(entry.Header{Lineage: 1, Term: 1, Index: 3, Previous: 2}))
	r.restart(cart(1))
	r.tell(actors.Folded, "b", "send a")
	r.wantSuspended("a", "saved at seq 16 cannot be decoded")
	r.repair(actors.Folded, "a", actors.Repair{Base: 8, Replayed: 7, Skipped: 1})
	r.wantCount("a", 0, 15)
}

// echo is a kind that replies with its first event and sets it as a reminder.
func echo[E proto.Message]() grains.Kind[*probev1.Reply] {
	kind := cart(1)
	kind.Handlers = grains.Handlers[*probev1.Reply]{grains.On(func(t *grains.Turn, s *probev1.Reply, e E) error {
		if s.Count++; s.GetCount() == 1 {
			t.Reply(e)
			t.After(time.Second, e)
		}
		return nil
	})}
	return kind
}

func TestRenamedMessage(t *testing.T) {
	r := newRig(t, echo[*wrapperspb.UInt32Value](), actors.Config{})
	publish := func(msg proto.Message) actors.Result {
		b := &actors.Batch{Events: []actors.Event{r.event("a", msg)}}
		b.Events[0].ID = "id"
		r.step(b)
		return b.Results[0]
	}
	publish(wrapperspb.UInt32(1))
	renamed := echo[*wrapperspb.UInt64Value]()
	r.restart(renamed)
	r.contains(fmt.Sprint(r.seen.Mismatches), "google.protobuf.UInt32Value", "Aliases")
	r.w.now += time.Minute.Microseconds()
	r.step(actors.Tick{})
	r.wantSuspended("a", "google.protobuf.UInt32Value")

	renamed.Aliases = map[string]proto.Message{"google.protobuf.UInt32Value": &wrapperspb.UInt64Value{}}
	r.restart(renamed)
	r.step(actors.Tick{})
	r.wantCount("a", 0, 2)
	if got := publish(wrapperspb.UInt64(1)); !got.Duplicate || got.Outcome != actors.Folded {
		t.Errorf("a retry after the rename: %+v", got)
	}
}

func TestStateLimit(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{MaxStateBytes: 3 << 20})
	r.tell(actors.Folded, "a", "size 2000000", "add 1")
	r.contains(r.tell(actors.DeadLettered, "a", "size 4000000"), "over the limit of 3145728", "max_state_size")
	if got := r.seen.LargeStates; len(got) != 1 || got[0].Grain.Key != "a" {
		t.Errorf("warnings: %+v, want one", got)
	}
	r.exhaustChecks()
	r.tell(actors.DeadLettered, "unchecked", "size 4000000")
	r.cfg.MaxStateBytes = 1 << 20
	r.restart(cart(1))
	r.tell(actors.Folded, "a", "add 1", "size 1500000")
	r.tell(actors.DeadLettered, "a", "size 1600000")
	r.wantCount("a", 0, 2)
}

func TestLargeSnapshotsArePostponed(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	r.tell(actors.Folded, "a", append(times(7, "add 1"), "size 17000000")...)
	before := r.shard.Stats.Snapshots
	r.tell(actors.Folded, "a", times(100, "add 1")...)
	if n := r.shard.Stats.Snapshots - before; n != 1 {
		t.Fatalf("%d large snapshots were uncommitted at once, want 1", n)
	}
	r.restart(cart(1))
	r.wantCount("a", 0, 107)
}
