package registry

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/apps/capability"
	"github.com/granary-dev/granary/internal/kinds/app"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// catalogWith runs one kind at a version, and the others at their newest.
func catalogWith(t *testing.T, kind string, version uint32) *grains.Catalog {
	all, err := grains.NewCatalog(app.Kinds()...)
	if err != nil {
		t.Fatal(err)
	}
	return all.WithActive(func(name string) uint32 {
		if name == kind {
			return version
		}
		newest, _ := all.Kind(name)
		return newest.Version
	})
}

func TestEveryKeyHasARelease(t *testing.T) {
	upgraded := catalogWith(t, "", 0)
	check := func(d protoreflect.Descriptor, option protoreflect.ExtensionType) {
		release := proto.GetExtension(d.Options(), option).(*appv1.Addition).GetRelease()
		switch {
		case release == "":
			t.Errorf(`%s has no release; add [(%s).release = "X.Y.0"]`, d.FullName(), option.TypeDescriptor().Name())
		case !capability.HasKeysOf(release, upgraded):
			t.Errorf("no cluster would accept %s; list a kind's version of %s in capability.releases", d.FullName(), release)
		}
	}
	seen := map[protoreflect.FieldDescriptor]bool{}
	var visit func(protoreflect.MessageDescriptor)
	visit = func(m protoreflect.MessageDescriptor) {
		for i := range m.Fields().Len() {
			field := m.Fields().Get(i)
			if seen[field] {
				continue
			}
			seen[field] = true
			check(field, appv1.E_Added)
			switch {
			case field.Message() != nil:
				visit(field.Message())
			case field.Enum() != nil:
				for j := range field.Enum().Values().Len() {
					check(field.Enum().Values().Get(j), appv1.E_ValueAdded)
				}
			}
		}
	}
	visit((&appv1.Spec{}).ProtoReflect().Descriptor())
}

func TestKeysWaitForTheLastKind(t *testing.T) {
	labelled := func(source *appv1.LabelSource) *File {
		return &File{Spec: &appv1.Spec{Events: []*appv1.EventSpec{{Fields: []*appv1.Field{{}}}},
			Labels: []*appv1.LabelSpec{{Name: "failed", Fact: true, Sources: []*appv1.LabelSource{source}}}}}
	}
	const refusal = "using where in labels.failed, which needs release 0.6.0, is not possible during the upgrade"
	for kind, first := range map[string]uint32{
		app.EntityKind: 4, app.CaseKind: 3, app.RegistryKind: 2, app.SourcesKind: 1,
	} {
		for active, upgraded := range map[uint32]bool{first - 1: false, first: true} {
			catalog := catalogWith(t, kind, active)
			_, err := applyEvent(catalog, &pb.App{}, labelled(&appv1.LabelSource{Where: "true"}))
			if upgraded && err != nil || !upgraded && !strings.Contains(fmt.Sprint(err), refusal) {
				t.Errorf("where at version %d of %s: %v", active, kind, err)
			}
			e, err := applyEvent(catalog, &pb.App{}, labelled(&appv1.LabelSource{}))
			if err != nil || e.Spec.Labels[0].Fact != upgraded {
				t.Errorf("a released file at version %d of %s: %v, %v", active, kind, e, err)
			}
		}
	}
}

func TestApplyWaitsForTheLastNode(t *testing.T) {
	holdout := &appv1.Spec{Decide: []*appv1.DecideSpec{{Holdout: 0.1}}}
	for active, upgraded := range map[uint32]bool{2: false, 3: true} {
		catalog := catalogWith(t, app.EntityKind, active)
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
