package registry

import (
	"strings"
	"testing"

	"github.com/granary-dev/granary/internal/kinds/app"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func TestExperimentsWaitForTheLastNode(t *testing.T) {
	for active, upgraded := range map[uint32]bool{2: false, 3: true} {
		catalog := catalogWith(t, app.EntityKind, active)
		for _, s := range []*appv1.Spec{
			{Rank: []*appv1.RankSpec{{Variants: []*appv1.Variant{{Share: 0.1}}}}},
			{Rank: []*appv1.RankSpec{{Name: "home"}},
				Events: []*appv1.EventSpec{{Name: "home"}, {Name: "buy", Fields: []*appv1.Field{{Name: "id"}, {Name: "cents"}}}},
				Labels: []*appv1.LabelSpec{{Name: "bought", Event: "home",
					Sources: []*appv1.LabelSource{{Event: "buy", Field: "id", Amount: "cents"}}}}},
		} {
			_, err := applyEvent(catalog, &pb.App{}, &File{Spec: s})
			if (err == nil) != upgraded {
				t.Errorf("%v at version %d: %v", s, active, err)
			}
		}
		e, err := applyEvent(catalog, &pb.App{}, &File{Spec: &appv1.Spec{Rank: []*appv1.RankSpec{{Name: "home"}}}})
		if err != nil || (e.Spec.Rank[0].Experiment != 0) != upgraded {
			t.Errorf("a released ranking at version %d: %v, %v", active, e, err)
		}
	}
}

func TestRevenueWaitsForTheUpgrade(t *testing.T) {
	file := &File{Spec: &appv1.Spec{Rank: []*appv1.RankSpec{{Revenue: &appv1.RevenueSpec{}}}}}
	_, err := applyEvent(catalogWith(t, app.RegistryKind, 2), &pb.App{}, file)
	if err == nil || !strings.Contains(err.Error(), "using revenue") {
		t.Errorf("got %v", err)
	}
}
