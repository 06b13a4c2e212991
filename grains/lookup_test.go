package grains_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/granary-dev/granary/grains"
)

var neighbour = grains.Ref{Kind: "counter", Key: "neighbour"}

// reading returns a handler that replaces the state with the length of its value.
func reading(lookups func() []grains.Lookup, evaluate func(*grains.Reader) (string, error)) *grains.EventType {
	return grains.Kind[*number]{Name: "counter", Version: 1, Handlers: handlers(grains.OnRead(
		func(string, *number) []grains.Lookup { return lookups() },
		func(r *grains.Reader, _, _ *number) (*wrapperspb.StringValue, error) {
			text, err := evaluate(r)
			return wrapperspb.String(text), err
		},
		func(t *grains.Turn, s, e *number, value *wrapperspb.StringValue) error {
			if s.Value = int64(len(value.Value)); value.Value == "remind" {
				t.After(time.Second, e)
			}
			return nil
		}))}.MustDefine().Events()[0]
}

func neighbours(n int) func() []grains.Lookup {
	return func() []grains.Lookup { return slices.Repeat([]grains.Lookup{{Grain: neighbour}}, n) }
}

func TestOtherReturnsTheCopy(t *testing.T) {
	type copies = map[grains.Ref]grains.Copy[proto.Message]
	for name, c := range map[string]struct {
		reads    *grains.TurnReads
		value    int64
		seq      uint64
		degraded bool
	}{
		"fresh":     {&grains.TurnReads{Copies: copies{neighbour: {State: &number{Value: 7}, Seq: 3}}}, 7, 3, false},
		"no events": {&grains.TurnReads{Copies: copies{neighbour: {}}}, 0, 0, false},
		"old": {&grains.TurnReads{Copies: copies{neighbour: {State: &number{Value: 7}, Seq: 3, Degraded: true}}},
			7, 3, true},
		"not read": {&grains.TurnReads{}, 0, 0, true},
		"rebuild":  {nil, 0, 0, true},
	} {
		var got grains.Copy[*number]
		e := reading(neighbours(1), func(r *grains.Reader) (string, error) {
			got = grains.Other[*number](r, neighbour)
			return "", nil
		})
		out := new(grains.Runner).Run(e, grains.Input{Reads: c.reads}, &number{}, &number{})
		if out.Err != nil || got.State.Value != c.value || got.Seq != c.seq || got.Degraded != c.degraded {
			t.Errorf("%s: %+v, %v", name, got, out.Err)
		}
	}
}

func TestReplayDoesNotEvaluate(t *testing.T) {
	for _, text := range []string{"abc", ""} { // an empty value is still a value
		evaluated, live, replayed := 0, &number{Value: -1}, &number{Value: -1}
		e := reading(neighbours(1), func(*grains.Reader) (string, error) { evaluated++; return text, nil })
		first := new(grains.Runner).Run(e, grains.Input{}, live, &number{})
		again := new(grains.Runner).Run(e, grains.Input{Reads: &grains.TurnReads{Value: first.Value}}, replayed, &number{})
		if again.Err != nil || evaluated != 1 || live.Value != int64(len(text)) || replayed.Value != live.Value {
			t.Errorf("%q: %d evaluations, states %v and %v, error %v", text, evaluated, live, replayed, again.Err)
		}
	}
}

func TestOnReadFailures(t *testing.T) {
	read := func(r *grains.Reader) (string, error) { grains.Other[*number](r, neighbour); return "", nil }
	returns := func(text string, err error) func(*grains.Reader) (string, error) {
		return func(*grains.Reader) (string, error) { return text, err }
	}
	for want, c := range map[string]struct {
		event   *grains.EventType
		lookups int
	}{
		"not among the event's lookups": {reading(neighbours(0), read), 0},
		"at most 32 are allowed":        {reading(neighbours(grains.MaxLookups+1), read), 0},
		"the key is empty":              {reading(func() []grains.Lookup { return []grains.Lookup{{}} }, read), 0},
		"no lookups today":              {reading(func() []grains.Lookup { panic("no lookups today") }, read), 0},
		"at most 262144 are allowed": {
			reading(neighbours(grains.MaxLookups), returns(strings.Repeat("x", grains.MaxValueBytes), nil)), grains.MaxLookups},
		"refused":              {reading(neighbours(1), returns("", grains.Reject("refused"))), 1},
		"cannot be a reminder": {reading(neighbours(1), returns("remind", nil)), 1},
	} {
		out := new(grains.Runner).Run(c.event, grains.Input{}, &number{}, &number{})
		if out.Err == nil || !strings.Contains(out.Err.Error(), want) || out.Value != nil {
			t.Errorf("error %v and a value of %d bytes, want %q", out.Err, len(out.Value), want)
		}
		if got := len(c.event.Lookups("1", &number{})); got != c.lookups {
			t.Errorf("%s: %d lookups, want %d", want, got, c.lookups)
		}
	}
}

func TestOtherChecksTheStateType(t *testing.T) {
	e := reading(neighbours(1), func(r *grains.Reader) (string, error) {
		return grains.Other[*wrapperspb.StringValue](r, neighbour).State.Value, nil
	})
	reads := &grains.TurnReads{Copies: map[grains.Ref]grains.Copy[proto.Message]{neighbour: {State: &number{}}}}
	out := new(grains.Runner).Run(e, grains.Input{Reads: reads}, &number{}, &number{})
	if out.Err == nil || !strings.Contains(out.Err.Error(), "not *wrapperspb.StringValue") {
		t.Errorf("error %v", out.Err)
	}
}

func TestOtherFollowsThen(t *testing.T) {
	further := grains.Ref{Kind: "counter", Key: "further"}
	for want, c := range map[string]struct {
		state proto.Message
		then  func() []grains.Lookup
	}{
		"":                              {&number{}, func() []grains.Lookup { return []grains.Lookup{{Grain: further}} }},
		"not among the event's lookups": {nil, func() []grains.Lookup { return []grains.Lookup{{Grain: further}} }},
		"at most 32 are allowed":        {&number{}, neighbours(grains.MaxLookups + 1)},
		"no lookups today":              {&number{}, func() []grains.Lookup { panic("no lookups today") }},
	} {
		first, copied := grains.Lookup{Grain: neighbour}, grains.Copy[proto.Message]{State: c.state}
		first.Then = func(string, proto.Message, proto.Message) []grains.Lookup { return c.then() }
		degraded := false
		e := reading(func() []grains.Lookup { return []grains.Lookup{first} }, func(r *grains.Reader) (string, error) {
			degraded = grains.Other[*number](r, further).Degraded
			return "", nil
		})
		reads := &grains.TurnReads{Copies: map[grains.Ref]grains.Copy[proto.Message]{neighbour: copied}}
		out := new(grains.Runner).Run(e, grains.Input{Reads: reads}, &number{}, &number{})
		if want == "" && !degraded || want != "" && (out.Err == nil || !strings.Contains(out.Err.Error(), want)) {
			t.Errorf("got the error %v, want %q", out.Err, want)
		}
		if got := first.Further("1", &number{}, copied); (len(got) == 1) != (want == "") {
			t.Errorf("%q: Further returned %v", want, got)
		}
	}
}
