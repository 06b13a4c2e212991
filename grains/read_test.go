package grains_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/granary-dev/granary/grains"
)

var _ = map[grains.View]bool{} // View must stay comparable

func TestReadLimits(t *testing.T) {
	source := func(ref grains.Ref) grains.PendingRead {
		return func() (proto.Message, int, error) {
			switch ref.Key {
			case "large":
				return nil, grains.MaxReadBytes / 2, nil
			case "bool":
				return wrapperspb.Bool(true), 2, nil
			case "down":
				return nil, 0, errors.New("no leader")
			}
			return nil, 0, nil
		}
	}
	for _, c := range []struct {
		key          string
		keys, rounds int
		want         string
	}{
		{"a", grains.MaxReadGrains / grains.MaxReadRounds, grains.MaxReadRounds, ""},
		{"a", 1, grains.MaxReadRounds + 1, "more than 8 calls"},
		{"a", grains.MaxReadGrains/2 + 1, 2, "at most 1024"},
		{"large", 1, 2, ""},
		{"large", 1, 3, "exceed 32 MiB"},
		{"bool", 1, 1, "not *wrapperspb.StringValue"},
		{"", 1, 1, "the key is empty"},
		{"down", 1, 1, "no leader"},
	} {
		view := grains.View{}.WithSource(source)
		var err error
		for range c.rounds {
			_, err = grains.Read[*wrapperspb.StringValue](view, "note", slices.Repeat([]string{c.key}, c.keys)...)
		}
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestReadIsParallelAndBounded(t *testing.T) {
	inFlight, most := 0, 0
	view := grains.View{}.WithSource(func(grains.Ref) grains.PendingRead {
		inFlight++
		most = max(most, inFlight)
		return func() (proto.Message, int, error) {
			inFlight--
			return nil, 0, nil
		}
	})
	states, err := grains.Read[*wrapperspb.StringValue](view, "note", slices.Repeat([]string{"a"}, 100)...)
	if err != nil || slices.Contains(states, nil) || most != 32 {
		t.Errorf("%d reads in flight: %v", most, err)
	}
}

func TestStartedReadsOverlap(t *testing.T) {
	var log []string
	view := grains.View{}.WithSource(func(ref grains.Ref) grains.PendingRead {
		log = append(log, "start "+ref.Key)
		return func() (proto.Message, int, error) {
			log = append(log, "wait "+ref.Key)
			return wrapperspb.String(ref.Key), 1, nil
		}
	})
	wait := grains.StartRead[*wrapperspb.StringValue](view, "note", "a")
	if _, err := grains.Read[*wrapperspb.StringValue](view, "note", "b"); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if states, err := wait(); err != nil || len(states) != 1 || states[0].Value != "a" {
			t.Errorf("got %v, %v", states, err)
		}
	}
	if got := strings.Join(log, ", "); got != "start a, start b, wait b, wait a" {
		t.Error(got)
	}
}

func TestReadOnlyIsRefusedOnEvents(t *testing.T) {
	type flag = *wrapperspb.BoolValue
	set := grains.On(func(*grains.Turn, flag, flag) error { return nil })
	kind := grains.Kind[flag]{Name: "flag", Version: 1, Handlers: grains.Handlers[flag]{set.ReadOnly()}}
	if _, err := kind.Define(); err == nil {
		t.Error("an event was marked ReadOnly")
	}
}
