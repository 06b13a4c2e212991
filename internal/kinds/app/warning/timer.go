package warning

import (
	"fmt"

	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// timerWarnings describes the timers that would not fire as the author of a version may expect.
func timerWarnings(app *pb.App, v *pb.Version) (warnings []string) {
	warn := func(format string, args ...any) { warnings = append(warnings, fmt.Sprintf(format, args...)) }
	earlier, timers := spec.Timers(app.Active.GetSpec()), spec.Timers(v.Spec)
	for _, before := range earlier {
		if spec.Find(timers, before.Name).GetParent() != before.Parent {
			warn("the pending %s timers of %s events will not fire", before.Name, before.Parent)
		}
	}
	for _, e := range timers {
		switch before := spec.Find(earlier, e.Name); {
		case before.GetParent() != e.Parent && plan.MayHaveEvents(app, e.Parent):
			warn("the stored %s events start no %s timers; only new ones do", e.Parent, e.Name)
		case before != nil && before.Timer.WaitMicros != e.Timer.WaitMicros:
			warn("the pending %s timers keep their deadlines", e.Name)
		}
		for _, owner := range plan.OwnersOf(v, e.Parent).GetEntities() {
			ttl := spec.EntityOf(v.Spec, owner).TtlMicros
			if ttl > 0 && ttl <= e.Timer.WaitMicros {
				warn("%s cannot fire once its %s event is deleted; make the ttl of %s longer than wait", e.Name, e.Parent, owner)
			}
		}
	}
	return warnings
}
