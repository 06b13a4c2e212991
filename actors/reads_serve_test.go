package actors_test

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/grains"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
)

// servingCart answers with its count and the requests that it remembers.
func servingCart() grains.Kind[*probev1.Reply] {
	kind := cart(1)
	kind.Serve = func(c *grains.Served, s *probev1.Reply, request []byte) ([]byte, error) {
		if string(request) == "panic" {
			panic("as told")
		}
		seen, _ := c.Memory.(string)
		c.Memory = seen + string(request)
		return fmt.Append(nil, s.Count, ":", seen), nil
	}
	return kind
}

var servedCaller = actors.Caller{Shard: 3, Term: 7}

func serveRead(calls ...string) *actors.Read {
	c := &actors.Call{Method: actors.ServeMethod}
	for _, call := range calls {
		key, request, _ := strings.Cut(call, " ")
		c.Request = actors.AppendServed(c.Request, servedCaller, grains.Ref{Kind: "cart", Key: key}, []byte(request))
	}
	return &actors.Read{Call: c}
}

func (r *rig) wantServed(want string, calls ...string) {
	r.t.Helper()
	read := serveRead(calls...)
	r.step(read)
	var got []string
	for rest := read.Call.Response; len(rest) > 0; {
		var response []byte
		response, rest = actors.ConsumeServed(rest)
		got = append(got, string(response))
	}
	if strings.Join(got, ",") != want || read.Failed != actors.Folded {
		r.t.Errorf("%q: got %q (%v), want %s", calls, got, read.Failed, want)
	}
}

func TestServedMemory(t *testing.T) {
	r := newRig(t, servingCart(), actors.Config{})
	r.tell(actors.Folded, "a", "add 1")
	r.wantServed("1:,0:,,1:x", "a x", "b y", "a panic", "a z")
	r.w.now += grains.ServedMemory.Microseconds()
	r.wantServed("1:xz,0:y", "a ", "b ")

	r.tell(actors.Folded, "a", "delete")
	r.wantServed("0:,0:y", "a x", "b ")
	for range 2 {
		r.w.now += grains.ServedMemory.Microseconds()
		r.step(actors.Tick{})
	}
	r.wantServed("0:,0:", "a ", "b ")
}

func TestServedMemoryOutlastsPassivation(t *testing.T) {
	r := newRig(t, rarelyUsed(servingCart()), actors.Config{})
	r.wantServed("0:", "a x")
	r.tell(actors.Folded, "a", "add 1")
	r.wantResident(0)
	r.wantServed("1:x", "a y")
}

func TestDeposedLeaderIsNotServed(t *testing.T) {
	terms := map[uint64]uint64{}
	r := newRig(t, servingCart(), actors.Config{LeaderTerm: func(shard uint64) uint64 { return terms[shard] }})
	r.wantServed("0:", "a x") // the node has not learned of the caller's election yet
	terms[servedCaller.Shard] = servedCaller.Term + 1
	r.wantServed("", "a y")
	terms[servedCaller.Shard] = servedCaller.Term
	r.wantServed("0:x", "a z") // the refused call left nothing in memory
}

func TestServeAfterASplit(t *testing.T) {
	r := newRig(t, servingCart(), actors.Config{})
	read := serveRead("a x")
	var fx actors.Effects
	r.must(r.shard.Step(r.w.now, actors.Split{Shard: 2, Middle: 1, Last: math.MaxUint64}, &fx))
	r.must(r.shard.Step(r.w.now, read, &fx))
	if read.Failed != actors.Moved {
		t.Errorf("outcome %v", read.Failed)
	}
}

func TestMovedEventRepeats(t *testing.T) {
	r := newRig(t, servingCart(), actors.Config{})
	b := &actors.Batch{Events: []actors.Event{r.event("a", command("add 1"))}}
	b.Events[0].ID = "1"
	if r.shard.Repeats(r.w.now, b, 0) {
		t.Error("a new event would make no calls")
	}
	r.must(r.shard.Step(r.w.now, actors.Split{Shard: 2, Middle: 1, Last: math.MaxUint64}, &actors.Effects{}))
	if !r.shard.Repeats(r.w.now, b, 0) {
		t.Error("an event that the new shard may have stored would make calls")
	}
}

func FuzzServe(f *testing.F) {
	f.Add(serveRead("a x", "b y").Call.Request)
	f.Add([]byte{9, 1})
	f.Fuzz(func(t *testing.T, data []byte) {
		read := &actors.Read{Call: &actors.Call{Method: actors.ServeMethod, Request: data}}
		newRig(t, servingCart(), actors.Config{}).step(read)
		if read.Failed != actors.Folded && read.Failed != actors.LogicMissing {
			t.Errorf("outcome %v", read.Failed)
		}
		if _, rest := actors.ConsumeServed(data); len(data) > 0 && len(rest) >= len(data) {
			t.Error("ConsumeServed does not advance")
		}
	})
}
