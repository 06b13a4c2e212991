package apps_test

import (
	"testing"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/apps/capability"
	"github.com/granary-dev/granary/internal/kinds/app"
	"github.com/granary-dev/granary/internal/kinds/review"
)

func TestCapabilitiesStayAvailableDuringTheNextUpgrade(t *testing.T) {
	for name, c := range map[string]capability.Capability{
		app.EntityKind: capability.LiveEvents, app.ListsKind: capability.NamedLists, review.KindName: capability.Verdicts,
	} {
		next, err := grains.NewCatalog(&grains.Definition{Name: name, Version: 3})
		if err != nil {
			t.Fatal(err)
		}
		for active, want := range []bool{false, false, true, true} {
			got := c.ActiveIn(next.WithActive(func(string) uint32 { return uint32(active) }))
			if got != want {
				t.Errorf("%s at active version %d of 3: available is %v", name, active, got)
			}
		}
	}
}
