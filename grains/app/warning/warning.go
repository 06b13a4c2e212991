// Package warning finds what the author of an app's new version must know. A mistake is refused, a harm must be
// confirmed, and a warning states a limit that no default can remove.
package warning

import (
	"fmt"
	"slices"
	"strings"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// texts collects messages.
type texts []string

func (t *texts) add(format string, args ...any) { *t = append(*t, fmt.Sprintf(format, args...)) }

// OfVersion returns the limits that a new version meets.
func OfVersion(app *pb.App, r plan.Resolution) []string {
	before, after := app.Active.GetSpec(), r.Version.Spec
	warnings := slices.Concat(expiryWarnings(app.Active, r.Version), storeWarnings(before, after),
		timerWarnings(app, r.Version), listenerWarnings(before, after), OfLines(r.Version), listWarnings(before, after),
		filledFromListWarnings(before, r), OfNewFields(before, after))
	if app.Pending != nil && r.Since != app.Backfill.GetSince() {
		warnings = append(warnings, fmt.Sprintf("this cancels the backfill of version %d", app.Pending.Number))
	}
	return warnings
}

// expiryWarnings names the new types of events that expire with an owner. The active version may be nil.
func expiryWarnings(active, next *pb.Version) (warnings texts) {
	for _, o := range next.Owners {
		for i, name := range o.Entities {
			events, ttl := o.Event+" events", spec.EntityOf(next.Spec, name).TtlMicros
			if i > 0 {
				events += " without a " + strings.Join(o.Entities[:i], " or ")
			}
			if ttl > 0 && plan.OwnersOf(active, o.Event) == nil {
				warnings.add("%s are stored with their %s, and deleted with it after %s idle", events, name,
					spec.FormatMicros(ttl))
			}
		}
	}
	return warnings
}
