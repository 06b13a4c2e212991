package capability

import (
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/kinds/app"
	"github.com/granary-dev/granary/internal/kinds/app/actor"
)

// releases has, oldest first, the versions of the kinds that act on the keys which each release added to app files.
// A release that adds a key must raise the version of some kind, because nothing else shows that all nodes run it.
var releases = []struct {
	number string
	kinds  map[string]uint32
}{
	{"0.3.0", nil},
	{"0.4.0", map[string]uint32{app.EntityKind: 2}},
	{"0.5.0", map[string]uint32{app.EntityKind: 3}},
	{"0.6.0", map[string]uint32{app.EntityKind: 4, app.CaseKind: 3, app.RegistryKind: 2, app.SourcesKind: 1}},
	{"0.7.0", map[string]uint32{app.EntityKind: 5, app.CaseKind: 4, app.RegistryKind: 3, app.TimerKind: 1}},
	{"0.8.0", map[string]uint32{app.EntityKind: 6, app.CaseKind: 5, app.RegistryKind: 4, actor.Kind: 1,
		actor.OutletKind: 1, actor.OutboxKind: 1}},
}

// HasKeysOf reports whether app files may use the keys of a release, and of all earlier ones. Others are refused.
func HasKeysOf(release string, catalog *grains.Catalog) bool {
	for _, r := range releases {
		for kind, version := range r.kinds {
			if !(Capability{kind, version, refused}).ActiveIn(catalog) {
				return false
			}
		}
		if r.number == release {
			return true
		}
	}
	return false
}
