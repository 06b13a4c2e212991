package grainstest_test

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/grainstest"
)

func TestClusterDeliversAnswersAndReminders(t *testing.T) {
	type count = *wrapperspb.UInt64Value
	ask := func(t *grains.Turn, _ count, _ *wrapperspb.BoolValue) error {
		t.Every(time.Second, wrapperspb.UInt64(1))
		t.Cancel(t.After(time.Second, wrapperspb.UInt64(100)))
		t.Send("peer/b", wrapperspb.String(t.Defer()))
		return nil
	}
	answer := func(t *grains.Turn, _ count, token *wrapperspb.StringValue) error {
		t.Answer(token.Value, wrapperspb.String(t.Key()))
		return nil
	}
	add := func(_ *grains.Turn, s, e count) error { s.Value += e.Value; return nil }
	c := grainstest.NewCluster(t, grains.Kind[count]{
		Name: "peer", Version: 1, Handlers: grains.Handlers[count]{grains.On(ask), grains.On(answer), grains.On(add)},
	}.MustDefine())
	reply, err := c.Publish("peer/a", grainstest.Event{Message: wrapperspb.Bool(true)})
	c.Advance(3 * time.Second)
	if err != nil || !proto.Equal(reply, wrapperspb.String("b")) || c.State("peer/a").(count).Value != 3 {
		t.Errorf("reply %v, error %v, state %v", reply, err, c.State("peer/a"))
	}
}

func TestClusterChecksReadOnlyQueries(t *testing.T) {
	type text = *wrapperspb.StringValue
	set := grains.On(func(_ *grains.Turn, s, e text) error { s.Value = e.Value; return nil })
	scribble := grains.Query(func(v *grains.View, s, q text) (text, error) {
		others, err := grains.Read[text](v, "note", "b")
		if target := map[string]text{"a": s, "b": others[0]}[q.Value]; target != nil {
			target.Value = "scribbled"
		}
		return q, err
	})
	for i, query := range []grains.Handler[text]{scribble, scribble.ReadOnly()} {
		kind := grains.Kind[text]{Name: "note", Version: 1, Handlers: grains.Handlers[text]{set, query}}
		c := grainstest.NewCluster(t, kind.MustDefine())
		for _, key := range []string{"a", "b", "none"} {
			_, err := c.Query("note/a", wrapperspb.String(key))
			found := err != nil && strings.HasSuffix(err.Error(), "modified the state of note/"+key)
			if found != (i == 1 && key != "none") || found != (err != nil) {
				t.Errorf("query %d modifies %s: %v", i, key, err)
			}
		}
	}
}
