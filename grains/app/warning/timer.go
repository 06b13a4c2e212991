package warning

import (
	"fmt"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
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
		case before.GetParent() != e.Parent && plan.RestoredTimer(app, v, e.Name) != nil:
			warn("the pending %s timers run again, but the %s events since their removal start none", e.Name, e.Parent)
		case before.GetParent() != e.Parent && plan.MayHaveEvents(app, e.Parent):
			warn("the stored %s events start no %s timers; only new ones do", e.Parent, e.Name)
		case before != nil && before.Timer.WaitMicros != e.Timer.WaitMicros:
			warn("the pending %s timers keep their deadlines", e.Name)
		}
		warnings = append(warnings, sessionWarnings(v.Spec, e)...)
		for _, owner := range plan.OwnersOf(v, e.Parent).GetEntities() {
			ttl := spec.EntityOf(v.Spec, owner).TtlMicros
			if ttl > 0 && ttl <= e.Timer.WaitMicros {
				warn("%s cannot fire once its %s event is deleted; make the ttl of %s longer than wait", e.Name, e.Parent, owner)
			}
		}
	}
	return warnings
}

// sessionWarnings names the sessions of a timer's own events that are over before it is decided.
func sessionWarnings(s *appv1.Spec, timer *appv1.EventSpec) (warnings []string) {
	if spec.Find(s.Decide, timer.Name) == nil || timer.Timer.Where != "" {
		return nil
	}
	entity := spec.EntityOf(s, timer.Timer.Per)
	for _, f := range entity.Features {
		if f.Event == timer.Parent && f.SessionMicros > 0 && f.SessionMicros < timer.Timer.WaitMicros {
			warnings = append(warnings, fmt.Sprintf("%s.%s is empty in the decisions on %s, because its session is "+
				"shorter than wait; make the two equal to read the session that has ended", entity.Name, f.Name, timer.Name))
		}
	}
	return warnings
}
