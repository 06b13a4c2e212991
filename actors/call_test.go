package actors_test

import (
	"fmt"
	"math"
	"sync"
	"testing"

	"github.com/granary-dev/granary/actors"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
)

// writes holds the functions of pending test calls, by request.
var writes sync.Map

func init() {
	actors.RegisterWrite("test", func(w actors.Writer, request []byte) []byte {
		f, _ := writes.LoadAndDelete(string(request))
		f.(func(actors.Writer))(w)
		return nil
	})
	actors.RegisterPeek("count", func(p actors.Peeker, key []byte) ([]byte, error) {
		state, _, _, err := p.State("cart", string(key))
		if err != nil {
			return nil, err
		}
		return fmt.Append(nil, state.(*probev1.Reply).Count), nil
	})
}

// writeCall returns a request that runs f as a write method.
func writeCall(f func(actors.Writer)) *actors.Settle {
	c := &actors.Call{Method: "test"}
	c.Request = fmt.Appendf(nil, "%p", c)
	writes.Store(string(c.Request), f)
	return &actors.Settle{Call: c}
}

func TestWriteCallWaitsForCommitOrConfirmation(t *testing.T) {
	for _, dryRun := range []bool{false, true} {
		r := newRig(t, cart(1), actors.Config{})
		r.tell(actors.Folded, "a", "add 1")
		r.restart(cart(2))
		r.wantSuspended("a")
		in := writeCall(func(w actors.Writer) { w.Repair("cart", "a", &actors.Repair{DryRun: dryRun}) })
		var fx actors.Effects
		for _, input := range []any{in, actors.Idle{}, actors.Lost{}} {
			r.must(r.shard.Step(r.w.now, input, &fx))
		}
		if len(fx.Settles) != 1 || in.Failed != actors.Unavailable || in.Untaken || dryRun != (len(fx.Proposals) == 0) {
			t.Errorf("dry run %v: %d responses, %d proposals, %+v", dryRun, len(fx.Settles), len(fx.Proposals), in)
		}
	}
}

func TestUnknownMethodIsRefused(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	write := &actors.Settle{Call: &actors.Call{Method: "newer"}}
	read := &actors.Read{Call: &actors.Call{Method: "test"}} // only a write has this name
	if r.step(write, read); write.Failed != actors.LogicMissing || read.Failed != actors.LogicMissing {
		t.Errorf("write: %v, read: %v", write.Failed, read.Failed)
	}
}

func TestCallForGrainThatWasSplitOff(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	in := writeCall(func(actors.Writer) { t.Error("the method ran on the old shard") })
	in.Call.Kind, in.Call.Key = "cart", "a"
	var fx actors.Effects
	r.must(r.shard.Step(r.w.now, actors.Split{Shard: 2, Middle: 1, Last: math.MaxUint64}, &fx))
	if r.must(r.shard.Step(r.w.now, in, &fx)); in.Failed != actors.Moved {
		t.Errorf("outcome %v", in.Failed)
	}
}

func TestPeekShowsOnlyCommittedTurns(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	add := func() *actors.Batch { return &actors.Batch{Events: []actors.Event{r.event("a", command("add 1"))}} }
	peek := func() *actors.Read { return &actors.Read{Call: &actors.Call{Method: "count", Request: []byte("a")}} }
	read := peek()
	if r.step(add(), read, add()); read.Failed != actors.Folded || string(read.Call.Response) != "1" {
		t.Errorf("got %q, %v; want the state between the two turns", read.Call.Response, read.Failed)
	}
	var fx actors.Effects
	for _, input := range []any{add(), peek(), actors.Idle{}, actors.Lost{}} {
		r.must(r.shard.Step(r.w.now, input, &fx))
	}
	if len(fx.Reads) != 1 || fx.Reads[0].Failed == actors.Folded {
		t.Errorf("a peek at a turn that was lost must fail: %+v", fx.Reads)
	}
}

func TestPeekAtGrainThatWasSplitOff(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	read := &actors.Read{Call: &actors.Call{Method: "count", Request: []byte("a")}}
	var fx actors.Effects
	r.must(r.shard.Step(r.w.now, actors.Split{Shard: 2, Middle: 1, Last: math.MaxUint64}, &fx))
	if r.must(r.shard.Step(r.w.now, read, &fx)); read.Failed != actors.Moved {
		t.Errorf("outcome %v", read.Failed)
	}
}

func TestBatchReturnsEachReply(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	b := &actors.Batch{Replies: true}
	for _, c := range []string{"defer", "random", "add 1"} {
		b.Events = append(b.Events, r.event("a", command(c)))
	}
	if r.step(b); !b.Results[0].Deferred || b.Results[1].Reply == nil || b.Results[2].Reply != nil {
		t.Errorf("got %+v", b.Results)
	}
}

func TestDeliveredWaitsForTheTarget(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	var proposed, committed actors.Effects
	for _, input := range []any{&actors.Batch{Events: []actors.Event{r.event("a", command("send b"))}}, actors.Idle{}} {
		r.must(r.shard.Step(r.w.now, input, &proposed))
	}
	r.must(r.shard.Step(r.w.now, r.commit(proposed.Proposals[0].Data), &committed))
	sent, delivered := r.shard.Delivered()
	if delivered >= sent {
		t.Errorf("delivered through %d before the send of entry %d arrived", delivered, sent)
	}
	r.step(committed.Sends[0])
	if _, delivered = r.shard.Delivered(); delivered < sent {
		t.Errorf("delivered through %d after the send of entry %d arrived", delivered, sent)
	}
}
