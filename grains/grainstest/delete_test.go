package grainstest

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/granary-dev/granary/grains"
)

var session = grains.Kind[*wrapperspb.UInt64Value]{
	Name: "session", Version: 1, Doc: "sums its seqs until it is closed", Streams: []string{"sessions"},
	Handlers: grains.Handlers[*wrapperspb.UInt64Value]{
		grains.On(func(t *grains.Turn, s *wrapperspb.UInt64Value, e *wrapperspb.StringValue) error {
			switch e.GetValue() {
			case "reject":
				t.Delete()
				return grains.Reject("no")
			case "defer":
				t.Delete()
				t.Defer()
			case "close":
				t.Delete()
				t.After(time.Second, wrapperspb.String("use"))
				t.PublishTombstone("sessions", "k", e)
			}
			s.Value += t.Seq()
			return nil
		}),
	},
}.MustDefine()

func TestClusterDeletesGrains(t *testing.T) {
	c := NewCluster(t, session)
	var states []uint64
	for _, event := range []string{"use", "reject", "use", "close", "use"} {
		_, _ = c.Publish("session/1", Event{Message: wrapperspb.String(event)})
		c.Advance(time.Minute)
		states = append(states, c.State("session/1").(*wrapperspb.UInt64Value).GetValue())
	}
	if want := []uint64{1, 1, 4, 0, 1}; !slices.Equal(states, want) || len(c.Stream("sessions")) != 1 {
		t.Errorf("states %v, want %v; stream %v", states, want, c.Stream("sessions"))
	}
}

func TestSuiteDeletesGrains(t *testing.T) {
	g := Suite{Kind: session}.newGrain()
	if o, _ := g.turn(Event{Message: wrapperspb.String("defer")}); o.err == nil || o.deleted {
		t.Errorf("a turn deleted its grain and deferred: %+v", o)
	}
	o, err := g.turn(Event{Message: wrapperspb.String("close")})
	if err != nil || !o.deleted || len(o.after) > 0 || g.seq != 0 {
		t.Fatalf("seq %d after %+v: %v", g.seq, o, err)
	}
	if got := effectText(o.effects[1]); got != `publish sessions key "k" tombstone google.protobuf.StringValue "close"` {
		t.Error(got)
	}
}
