package actors_test

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/grains"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
)

func TestStatelessRecordKeepsItsValue(t *testing.T) {
	r, other := newRig(t, cart(1), actors.Config{}), grains.Ref{Kind: "seen", Key: "other"}
	r.restart(grains.Kind[grains.NoState]{Name: "seen", Version: 1, Handlers: grains.Handlers[grains.NoState]{
		grains.OnRead(
			func(string, *probev1.Passed) []grains.Lookup { return []grains.Lookup{{Grain: other}} },
			func(r *grains.Reader, _ grains.NoState, _ *probev1.Passed) (*probev1.Reply, error) {
				return &probev1.Reply{Count: grains.Other[grains.NoState](r, other).Seq}, nil
			},
			func(*grains.Turn, grains.NoState, *probev1.Passed, *probev1.Reply) error { return nil })}})
	batch := func() *actors.Batch { return &actors.Batch{Events: []actors.Event{r.event("a", command(""))}} }
	copies := map[grains.Ref]grains.Copy[proto.Message]{other: {Seq: 7}}
	r.step(&actors.Prepared{Input: batch(), Reads: grains.TurnReads{Copies: copies}}, batch())
	history := &actors.History{Kind: r.kind, Key: "a", Limit: 2}
	r.step(&actors.Read{History: history})
	for i, want := range []uint64{7, 0} { // the copies serve only their own input
		rec, value := &history.Records[i], &probev1.Reply{}
		r.must(proto.Unmarshal(rec.Value(), value))
		if !rec.Stateless() || rec.Value() == nil || value.Count != want {
			t.Errorf("record %d: stateless %v, value %x, want count %d", i+1, rec.Stateless(), rec.Value(), want)
		}
	}
}

func TestStaleGetWaitsOnlyForItsGrain(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	r.tell(actors.Folded, "quiet", "add 1")
	stale := func(key string) *actors.Read {
		return &actors.Read{Stale: true, Get: &actors.Get{Kind: r.kind, Key: key}}
	}
	busy, quiet := stale("busy"), stale("quiet")
	var fx actors.Effects
	write := &actors.Batch{Events: []actors.Event{r.event("busy", command("add 1"))}}
	for _, in := range []any{write, busy, quiet, actors.Idle{}} {
		r.must(r.shard.Step(r.w.now, in, &fx))
	}
	if len(fx.Reads) != 1 || fx.Reads[0] != quiet {
		t.Fatalf("%d reads are answered before the commit, want only that of the other grain", len(fx.Reads))
	}
	r.must(r.shard.Step(r.w.now, r.commit(fx.Proposals[0].Data), &fx))
	if len(fx.Reads) != 2 || busy.Get.Seq != 1 {
		t.Errorf("%d reads are answered after the commit; seq %d", len(fx.Reads), busy.Get.Seq)
	}
}
