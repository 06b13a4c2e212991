package registry

import (
	"testing"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/kinds/app"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func TestApplyWaitsForTheLastNode(t *testing.T) {
	kinds, err := grains.NewCatalog(&grains.Definition{Name: app.EntityKind, Version: 3})
	if err != nil {
		t.Fatal(err)
	}
	for active, upgraded := range map[uint32]bool{2: false, 3: true} {
		catalog := kinds.WithActive(func(string) uint32 { return active })
		for name, f := range map[string]*File{
			"store":   {Spec: &appv1.Spec{Events: []*appv1.EventSpec{{StoreDeclared: true}}}},
			"pin":     {Spec: &appv1.Spec{Models: []*appv1.ModelSpec{{Pin: 1}}}},
			"message": {Spec: &appv1.Spec{}, Message: "why"},
		} {
			_, err := applyEvent(catalog, &pb.App{}, f)
			if (err == nil) != upgraded {
				t.Errorf("%s at version %d: %v", name, active, err)
			}
		}
		e, err := applyEvent(catalog, &pb.App{}, &File{Spec: &appv1.Spec{Decide: []*appv1.DecideSpec{{Holdout: 0.1}}}})
		if err != nil || e.DateTables != upgraded || (e.Salt != nil) != upgraded {
			t.Errorf("a released file at version %d: %v, %v", active, e, err)
		}
	}
}
