package cli

import (
	"cmp"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// DefaultsRemedy says how an app gets the defaults of this release.
const DefaultsRemedy = "apply the file again; granary app apply --dry-run lists " +
	"what changes"

// HasEarlierDefaults reports whether an app's newest version has the defaults of an earlier release.
func HasEarlierDefaults(app *appv1.App) bool {
	newest := cmp.Or(app.Pending, app.Active)
	return newest != nil && newest.Spec.GetDefaults() < spec.CurrentDefaults
}
