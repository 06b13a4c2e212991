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
	holdout := &appv1.Spec{Decide: []*appv1.DecideSpec{{Holdout: 0.1}}}
	for active, upgraded := range map[uint32]bool{2: false, 3: true} {
		catalog := kinds.WithActive(func(string) uint32 { return active })
		for name, f := range map[string]*File{
			"store":   {Spec: &appv1.Spec{Events: []*appv1.EventSpec{{StoreDeclared: true}}}},
			"pin":     {Spec: &appv1.Spec{Models: []*appv1.ModelSpec{{Pin: 1}}}},
			"holdout": {Spec: holdout},
			"message": {Spec: &appv1.Spec{}, Message: "why"},
		} {
			_, err := applyEvent(catalog, &pb.App{}, f)
			if (err == nil) != upgraded {
				t.Errorf("%s at version %d: %v", name, active, err)
			}
		}
		e, err := applyEvent(catalog, &pb.App{Active: &pb.Version{Spec: holdout}}, &File{Spec: holdout})
		if err != nil || e.DateTables != upgraded || (e.Salt != nil) != upgraded {
			t.Errorf("a released file at version %d: %v, %v", active, e, err)
		}
	}
}

func TestLifeKeysWaitForTheLastKind(t *testing.T) {
	newest := map[string]uint32{app.EntityKind: 4, app.CaseKind: 3, app.RegistryKind: 2}
	var definitions []*grains.Definition
	for name, version := range newest {
		definitions = append(definitions, &grains.Definition{Name: name, Version: version})
	}
	kinds, err := grains.NewCatalog(definitions...)
	if err != nil {
		t.Fatal(err)
	}
	for _, lagging := range []string{app.EntityKind, app.CaseKind, app.RegistryKind, ""} {
		catalog := kinds.WithActive(func(kind string) uint32 {
			if kind == lagging {
				return newest[kind] - 1
			}
			return newest[kind]
		})
		file := func(source *appv1.LabelSource) *File {
			return &File{Spec: &appv1.Spec{Events: []*appv1.EventSpec{{Fields: []*appv1.Field{{}}}},
				Labels: []*appv1.LabelSpec{{Name: "failed", Fact: true, Sources: []*appv1.LabelSource{source}}}}}
		}
		_, err := applyEvent(catalog, &pb.App{}, file(&appv1.LabelSource{Where: "true"}))
		if (err == nil) != (lagging == "") {
			t.Errorf("where while %q lags: %v", lagging, err)
		}
		e, err := applyEvent(catalog, &pb.App{}, file(&appv1.LabelSource{}))
		if err != nil || e.Spec.Labels[0].Fact != (lagging == "") {
			t.Errorf("a released file while %q lags: %v, %v", lagging, e, err)
		}
	}
}
