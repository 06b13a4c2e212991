package actors_test

import (
	"fmt"
	"math"
	"sync"
	"testing"

	"github.com/granary-dev/granary/actors"
)

// writes holds the functions of pending test calls, by request.
var writes sync.Map

func init() {
	actors.RegisterWrite("test", func(w actors.Writer, request []byte) []byte {
		f, _ := writes.LoadAndDelete(string(request))
		f.(func(actors.Writer))(w)
		return nil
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
