package actors_test

import (
	"bytes"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
)

func init() {
	actors.RegisterJob("first state", func([]byte) actors.Job {
		q := &actors.StateScan{Kind: "cart", Limit: 10, Project: bytes.Clone}
		return func(s *actors.Shard) ([]byte, *actors.Background, error) {
			if next, err := s.ScanStates(q); next != nil || err != nil {
				return nil, next, err
			}
			return q.States[0].State, nil, nil
		}
	})
}

// finishJob drives a read to its end.
func (r *rig) finishJob(read *actors.Read) {
	for read.NeedsArchive() {
		read.FetchArchive(r.t.Context())
		r.step(read)
	}
}

func TestScanHidesUncommittedTurns(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	r.tell(actors.Folded, "a", "add 1")
	read := &actors.Read{Call: &actors.Call{Method: "first state"}}
	var fx actors.Effects
	for _, in := range []any{read, actors.Idle{}, &actors.Batch{Events: []actors.Event{r.event("a", command("add 10"))}}} {
		r.must(r.shard.Step(r.w.now, in, &fx))
	}
	r.must(r.shard.Step(r.w.now, actors.Confirmed{Token: fx.Confirm}, &fx)) // the scan sees 11
	r.step(actors.Lead{Term: 1, Round: 2})                                  // the turn is lost
	r.step(r.commit(nil))
	r.finishJob(read)
	var state probev1.Reply
	if r.must(proto.Unmarshal(read.Call.Response, &state)); state.Count != 1 {
		t.Errorf("count %d, outcome %v", state.Count, read.Failed)
	}
}

func TestScanFailsOnSuspendedGrainAndRebuildResumesIt(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	r.tell(actors.Folded, "a", "add 1")
	index := r.shard.Applied()
	r.tell(actors.Folded, "a", "add 1")
	r.restart(cart(2))
	read := &actors.Read{Call: &actors.Call{Method: "first state"}}
	if r.step(read); read.Failed != actors.LogicMissing {
		t.Errorf("outcome %v", read.Failed)
	}
	r.contains(read.Why, "cart/a", "suspended")

	state, _ := proto.Marshal(&probev1.Reply{Count: 2})
	for version, want := range []actors.Outcome{actors.Unavailable, actors.Folded} {
		r.step(writeCall(func(w actors.Writer) {
			got := w.Rebuild(actors.Rebuilt{Kind: "cart", Key: "a", Version: uint32(version), Seq: 1, Index: index,
				State: state})[0]
			if got.Outcome != want {
				t.Errorf("version %d: %+v", version, got)
			}
		}))
	}
	r.restart(cart(2))
	r.wantCount("a", 0, 4)
}

func TestRebuildBoundsItsCatchUp(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	var states []actors.Rebuilt
	for _, key := range []string{"a", "b", "c"} {
		r.tell(actors.Folded, key, "add 1")
		states = append(states, actors.Rebuilt{Kind: "cart", Key: key, Version: 1, Seq: 1, Index: r.shard.Applied()})
		r.tell(actors.Folded, key, slices.Repeat([]string{"add 1"}, 600)...)
	}
	r.step(writeCall(func(w actors.Writer) {
		if got := w.Rebuild(states...); len(got) != 2 {
			t.Errorf("results: %+v", got)
		}
	}))
	r.wantCount("b", 0, 600)
	r.wantCount("c", 0, 601)
}

func TestScanActivatesNothing(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	r.tell(actors.Folded, "a", "add 1", "add 2")
	r.restart(cart(1))
	read := &actors.Read{Call: &actors.Call{Method: "first state"}}
	r.step(read)
	r.finishJob(read)
	var state probev1.Reply
	r.must(proto.Unmarshal(read.Call.Response, &state))
	if grains, bytes := r.shard.Activations(); state.Count != 3 || grains != 0 || bytes != 0 {
		t.Errorf("count %d, with %d grains and %d bytes in memory", state.Count, grains, bytes)
	}
}
