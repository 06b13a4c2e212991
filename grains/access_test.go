package grains_test

import (
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/granary-dev/granary/grains"
)

func TestAdminOnlyCoversAllNamesAndVersions(t *testing.T) {
	type flag = *wrapperspb.BoolValue
	set := grains.On(func(*grains.Turn, flag, flag) error { return nil })
	other := grains.On(func(*grains.Turn, flag, *wrapperspb.Int32Value) error { return nil })
	kind := grains.Kind[flag]{
		Name: "flag", Version: 2, Handlers: grains.Handlers[flag]{set.AdminOnly(), other},
		Earlier:       []grains.Logic[flag]{{Version: 1, Handlers: grains.Handlers[flag]{set, other}}},
		Aliases:       map[string]proto.Message{"old.Set": &wrapperspb.BoolValue{}},
		ExternalTypes: map[string]proto.Message{"com.example.set": &wrapperspb.BoolValue{}},
	}
	for _, version := range kind.MustDefine().Versions() {
		for _, name := range []string{"BoolValue", "old.Set", "com.example.set", "Int32Value"} {
			if e, _ := version.Event(name); e.AdminOnly() != (name != "Int32Value") {
				t.Errorf("%s in version %d: AdminOnly is %v", name, version.Version, e.AdminOnly())
			}
		}
	}
	query := grains.Query(func(_ *grains.View, s, _ flag) (flag, error) { return s, nil })
	kind.Handlers = append(kind.Handlers, query.AdminOnly())
	if _, err := kind.Define(); err == nil {
		t.Error("a query was marked AdminOnly, which would not protect it")
	}
}
