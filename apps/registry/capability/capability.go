// Package capability holds back what this release adds to apps until no node runs the previous release.
//
// Invariant: work that is held back never gives a wrong result, because an upgrade may be held for days.
package capability

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// newKeys has the fields and enum values that this release adds to [appv1.Spec], each with its name in a file. The
// previous release would ignore them.
var newKeys = map[protoreflect.FullName]string{}

// Active reports whether the newest version of the registry kind is active. A release that uses this package raises
// that version, so every node then runs the release, and none can be rolled back.
func Active(catalog *grains.Catalog) bool {
	kind, ok := catalog.Kind(app.RegistryKind)
	return ok && catalog.ActiveVersion(kind) >= kind.Version
}

// Check refuses some work, such as "dismissing a case", with UPGRADE_PENDING until the release is [Active].
func Check(catalog *grains.Catalog, work string) error {
	if Active(catalog) {
		return nil
	}
	return &answer.Refusal{Code: codes.FailedPrecondition, Reason: answer.UpgradePending, Message: work +
		" is not possible during the upgrade; finish the upgrade first, with granary upgrade finalize if it is held"}
}

// CheckFile is [Check] for each new key that an app file uses.
func CheckFile(catalog *grains.Catalog, file *appv1.Spec) error {
	if Active(catalog) {
		return nil
	}
	return protorange.Options{Stable: true}.Range(file.ProtoReflect(), func(path protopath.Values) error {
		last := path.Index(-1)
		field := last.Step.FieldDescriptor()
		if field == nil {
			return nil
		}
		key := newKeys[field.FullName()]
		if number, isEnum := last.Value.Interface().(protoreflect.EnumNumber); isEnum && key == "" {
			key = newKeys[field.Enum().Values().ByNumber(number).FullName()]
		}
		if key == "" {
			return nil
		}
		return Check(catalog, "using "+key)
	}, nil)
}
