package capability

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/granary-dev/granary/cluster/lifecycle/versions"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func TestNewKeysWaitForTheUpgrade(t *testing.T) {
	upgraded, err := grains.NewCatalog(&grains.Definition{Name: app.RegistryKind, Version: 2})
	if err != nil {
		t.Fatal(err)
	}
	held := upgraded.WithActive(func(string) uint32 { return 1 })
	listed := newKeys
	t.Cleanup(func() { newKeys = listed })
	newKeys = map[protoreflect.FullName]string{
		"granary.app.v1.Feature.unless": "unless", "granary.app.v1.AGGREGATE_FIRST": "first",
	}
	for key, feature := range map[string]*appv1.Feature{
		"":       {Aggregate: appv1.Aggregate_AGGREGATE_LAST},
		"first":  {Aggregate: appv1.Aggregate_AGGREGATE_FIRST},
		"unless": {Unless: "failed"},
	} {
		file := &appv1.Spec{Entities: []*appv1.EntitySpec{{}, {Features: []*appv1.Feature{feature}}}}
		if err := CheckFile(upgraded, file); err != nil {
			t.Errorf("%q after the upgrade: %v", key, err)
		}
		err := CheckFile(held, file)
		refused := err != nil && answer.Of(err).Reason == answer.UpgradePending &&
			strings.Contains(err.Error(), "using "+key+" is")
		if refused != (key != "") {
			t.Errorf("%q during the upgrade: %v", key, err)
		}
	}
}

// While the registry kind has the previous release's version, every gate is open, even beside that release's nodes.
func TestGatesNeedANewRegistryVersion(t *testing.T) {
	catalog, err := grains.NewCatalog(kinds.All()...)
	if err != nil {
		t.Fatal(err)
	}
	floor := versions.FloorOf(catalog)
	if !Active(catalog) {
		t.Error("the gates never open")
	}
	if !Active(catalog.WithActive(func(kind string) uint32 { return floor[kind] })) {
		return
	}
	gates := callers(t)
	if len(newKeys) > 0 {
		gates = append(gates, "newKeys")
	}
	if len(gates) > 0 {
		t.Errorf("the gates in %v hold nothing back: raise the version of %s, or delete them if they are for release %s",
			gates, app.RegistryKind, versions.FloorRelease)
	}
}

// callers returns the files that call [Active] or [Check].
func callers(t *testing.T) (files []string) {
	visit := func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".go" {
			return err
		}
		text, err := os.ReadFile(path)
		for _, gate := range []string{"Active(", "Check("} {
			if bytes.Contains(text, []byte("capability."+gate)) {
				files = append(files, path)
			}
		}
		return err
	}
	for _, layer := range []string{"apps", "messaging", "query", "gateway"} {
		if err := filepath.WalkDir(filepath.Join("../../..", layer), visit); err != nil {
			t.Fatal(err)
		}
	}
	return files
}

func TestEveryNewKeyIsListed(t *testing.T) {
	const previousKeys = 237 // the fields and enum values of the previous release
	keys := map[protoreflect.FullName]bool{}
	addKeys(t, keys, (&appv1.Spec{}).ProtoReflect().Descriptor())
	for name := range newKeys {
		if !keys[name] {
			t.Errorf("%s is no field or enum value of a Spec", name)
		}
	}
	if added := len(keys) - previousKeys; added != len(newKeys) {
		t.Errorf("Spec has %d new fields and enum values, but newKeys lists %d", added, len(newKeys))
	}
}

func addKeys(t *testing.T, keys map[protoreflect.FullName]bool, m protoreflect.MessageDescriptor) {
	for i := range m.Fields().Len() {
		field := m.Fields().Get(i)
		if keys[field.FullName()] {
			continue
		}
		keys[field.FullName()] = true
		switch {
		case field.Message() != nil:
			addKeys(t, keys, field.Message())
		case field.Enum() != nil && field.IsList():
			t.Errorf("CheckFile does not see the values of the repeated enum %s", field.FullName())
		case field.Enum() != nil:
			for j := range field.Enum().Values().Len() {
				keys[field.Enum().Values().Get(j).FullName()] = true
			}
		}
	}
}
