package grains_test

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/granary-dev/granary/grains"
)

func TestRequiredAndOptionalKinds(t *testing.T) {
	type empty = *emptypb.Empty
	kind := func(name string, requires ...*grains.Definition) *grains.Definition {
		return grains.Kind[empty]{
			Name: name, Version: 1, Requires: requires,
			Handlers: grains.Handlers[empty]{grains.On(func(*grains.Turn, empty, empty) error { return nil })},
		}.MustDefine()
	}
	helper := kind("granary.a", kind("granary.b"))
	group := grains.Optional(kind("lane", helper), kind("shipment", helper))
	for own, want := range map[*grains.Definition]string{
		kind("cart"):     "cart granary.a granary.b lane shipment",
		kind("shipment"): "shipment",
	} {
		catalog, err := grains.NewCatalog(append(group, own)...)
		if err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, k := range catalog.Kinds() {
			names = append(names, k.Name)
		}
		if got, _ := catalog.Kind(own.Name); got != own || strings.Join(names, " ") != want {
			t.Errorf("kinds %v, want %s with the user's %s", names, want, own.Name)
		}
	}
}
