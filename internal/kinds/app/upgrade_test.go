package app

import (
	"testing"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/kinds/review"
)

func TestFeaturesStayAvailableDuringTheNextUpgrade(t *testing.T) {
	for name, available := range map[string]func(*grains.Catalog) bool{
		EntityKind: Upgraded, ListsKind: HasNamedLists, review.KindName: review.Upgraded,
	} {
		next, err := grains.NewCatalog(&grains.Definition{Name: name, Version: 3})
		if err != nil {
			t.Fatal(err)
		}
		for active, want := range []bool{false, false, true, true} {
			got := available(next.WithActive(func(string) uint32 { return uint32(active) }))
			if got != want {
				t.Errorf("%s at active version %d of 3: available is %v", name, active, got)
			}
		}
	}
}
