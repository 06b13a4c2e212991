package warning

import (
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func timerHarms(before, after *appv1.Spec) (harms texts) {
	for _, old := range spec.Timers(before) {
		if spec.Find(spec.Timers(after), old.Name).GetParent() != old.Parent {
			harms.add("the pending %s timers of %s events will not fire", old.Name, old.Parent)
		}
	}
	return harms
}

// timerWarnings names the new timers, which a backfill does not start.
func timerWarnings(app *pb.App, v *pb.Version) (warnings texts) {
	earlier := spec.Timers(app.Active.GetSpec())
	for _, e := range spec.Timers(v.Spec) {
		switch {
		case spec.Find(earlier, e.Name).GetParent() == e.Parent:
		case plan.RestoredTimer(app, v, e.Name) != nil:
			warnings.add("the pending %s timers run again, but the %s events since their removal start none", e.Name, e.Parent)
		case plan.MayHaveEvents(app, e.Parent):
			warnings.add("the stored %s events start no %s timers; only new ones do", e.Parent, e.Name)
		}
	}
	return warnings
}
