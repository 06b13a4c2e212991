package lookup

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
)

// config reads the grain "c". At seq N, that names the grain "xN".
func config(first, second time.Duration) grains.Lookup {
	l := of("c", first)
	l.Then = func(_ string, _, state proto.Message) []grains.Lookup {
		return []grains.Lookup{of(fmt.Sprint("x", state.(*probev1.Probe).Questions), second)}
	}
	return l
}

func TestThenFollowsTheFirstCopy(t *testing.T) {
	r := newRig(t)
	r.ask("uncached", config(time.Hour, 0))
	r.want("", 1)
	r.answer("c", 1)
	r.want("", 1)
	r.answer("x1", 5)
	r.ask("cached", config(time.Hour, 0))
	r.want("uncached c=1 x1=5", 1)
	r.answer("x1", 6)
	r.ask("both cached", config(time.Hour, time.Hour))
	r.want("cached c=1 x1=6, both cached c=1 x1=6", 0)
	r.ask("changed", config(0, time.Hour))
	r.answer("c", 2)
	r.answer("x2", 7)
	r.want("changed c=2 x2=7", 0)
}

// An app's new version becomes active after its backfill. An older copy of an entity would count nothing.
func TestThenUsesNoCopyFromBeforeAChange(t *testing.T) {
	for _, maxAge := range []time.Duration{0, time.Hour} {
		r, c := newRig(t), of("c", 0)
		c.Then = func(string, proto.Message, proto.Message) []grains.Lookup { return []grains.Lookup{of("x", time.Hour)} }
		r.ask("a", c)
		r.answer("c", 1)
		r.answer("x", 1)
		r.advance(time.Second)
		r.ask("unchanged", c)
		r.answer("c", 1)
		r.want("a c=1 x=1, unchanged c=1 x=1", 0)
		r.ask("other", of("c", 0))
		r.answer("c", 2)
		c.MaxAge = maxAge
		if r.ask("changed", c); maxAge == 0 {
			r.answer("c", 2)
		}
		r.answer("x", 2)
		r.want("other c=2, changed c=2 x=2", 0)
	}
}

func TestThenTimesOutInEitherStep(t *testing.T) {
	r := newRig(t)
	r.ask("no copy", config(0, 0))
	r.advance(grains.DefaultLookupTimeout)
	r.want("no copy c=0?", 1)
	r.answer("c", 1)

	r.ask("old copy", config(0, 0))
	r.advance(grains.DefaultLookupTimeout)
	r.answer("x1", 5)
	r.want("old copy c=1? x1=5", 1)
	r.answer("c", 1)

	r.ask("second step", config(0, 0))
	r.advance(400 * ms)
	r.answer("c", 1)
	r.advance(grains.DefaultLookupTimeout - ms)
	r.want("", 1)
	r.advance(ms)
	if r.want("second step c=1 x1=5?", 1); r.waited != 900*ms {
		t.Errorf("waited %v, want both steps", r.waited)
	}
}

func TestThenKeepsTheOrder(t *testing.T) {
	r := newRig(t)
	r.admit("first", batch(r.event("a", config(time.Hour, 0))))
	r.admit("between the steps", batch(r.event("a", of("y", 0))))
	r.answer("y", 1)
	r.answer("c", 1)
	r.admit("cached", batch(r.event("a", config(time.Hour, 0))))
	r.admit("plain", batch(r.event("a")))
	r.ask("other")
	r.want("other", 1)
	r.answer("x1", 1)
	r.want("first c=1 x1=1, between the steps y=1", 1)
	r.answer("x1", 2)
	r.want("cached c=1 x1=2, plain", 0)
}

func TestInvalidThenLeavesTheErrorToTheTurn(t *testing.T) {
	for _, then := range []func(string, proto.Message, proto.Message) []grains.Lookup{
		func(string, proto.Message, proto.Message) []grains.Lookup { panic("no") },
		func(string, proto.Message, proto.Message) []grains.Lookup { return []grains.Lookup{of("", 0)} },
	} {
		r, c := newRig(t), of("c", time.Hour)
		c.Then = then
		r.ask("uncached", c)
		r.answer("c", 1)
		r.ask("cached", c)
		r.want("uncached c=1, cached c=1", 0)
	}
}

func TestClearDuringEitherStep(t *testing.T) {
	r := newRig(t)
	inputs := []any{batch(r.event("a", config(0, 0))), batch(r.event("b", config(0, 0)))}
	r.admit("second step", inputs[0])
	r.answer("c", 1)
	r.admit("first step", inputs[1])
	if got := r.queue.Clear(); !slices.Equal(got, inputs) {
		t.Errorf("got %v, want %v", got, inputs)
	}
	r.answer("c", 1)
	r.answer("x1", 1)
	r.ask("a")
	r.want("a", 0)
}

func TestNestedThenReadsImmutableGrainsOnce(t *testing.T) {
	naming := func(l grains.Lookup, further ...grains.Lookup) grains.Lookup {
		l.Then = func(string, proto.Message, proto.Message) []grains.Lookup { return further }
		return l
	}
	r, part := newRig(t), of("part", 0)
	part.Immutable = true
	c := naming(of("c", time.Hour), naming(of("head", 0), part, of("mutable", 0)))
	r.ask("a", c)
	r.answer("c", 1)
	r.answer("head", 1)
	r.ask("b", c)
	r.answer("head", 1)
	r.want("", 1)
	r.answer("part", 1)
	r.want("a c=1 head=1 part=1, b c=1 head=1 part=1", 0)
	r.advance(time.Minute)
	r.ask("changed", c)
	r.answer("head", 2)
	r.want("changed c=1 head=2 part=1", 0)
}

func TestPrefetchDoesNotWait(t *testing.T) {
	r, early := newRig(t), of("x", time.Hour)
	early.Prefetch = true
	r.ask("a", early)
	r.want("a x=0?", 1)
	r.answer("x", 1)
	r.ask("b", of("x", time.Hour))
	r.want("b x=1", 0)
}
