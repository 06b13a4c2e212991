package grains_test

import (
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/granary-dev/granary/grains"
)

func tree(aliases map[string]proto.Message) grains.Kind[*structpb.Value] {
	handlers := grains.Handlers[*structpb.Value]{
		grains.On(func(*grains.Turn, *structpb.Value, *wrapperspb.BoolValue) error { return nil }),
	}
	return grains.Kind[*structpb.Value]{Name: "tree", Version: 2, Handlers: handlers, Aliases: aliases,
		Earlier: []grains.Logic[*structpb.Value]{{Version: 1, Handlers: handlers}}}
}

func TestAliases(t *testing.T) {
	event := &wrapperspb.BoolValue{}
	for _, version := range tree(map[string]proto.Message{"old.Flag": event}).MustDefine().Versions() {
		for _, name := range []string{"old.Flag", "Flag"} {
			if e, _ := version.Event(name); e != version.Events()[0] {
				t.Errorf("version %d does not resolve %s", version.Version, name)
			}
		}
	}
	bad := map[string]proto.Message{"": event, "a b": event, "a.B": nil, "google.protobuf.BoolValue": event}
	for name, to := range bad {
		if _, err := tree(map[string]proto.Message{name: to}).Define(); err == nil {
			t.Errorf("alias %q was accepted", name)
		}
	}
}

func TestCheckStateAgreesWithDecode(t *testing.T) {
	kind, state := tree(nil).MustDefine(), structpb.NewNullValue()
	for depth := range 40 {
		state = structpb.NewListValue(&structpb.ListValue{Values: []*structpb.Value{state}})
		data, err := kind.AppendState(nil, state)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := kind.DecodeState(data); (err == nil) != (kind.CheckState(data) == nil) {
			t.Fatalf("depth %d: decoding gives %v, the check %v", depth, err, kind.CheckState(data))
		}
	}
}
