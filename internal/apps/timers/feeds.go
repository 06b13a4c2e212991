package timers

import (
	"slices"

	"github.com/granary-dev/granary/internal/apps/ordered"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
)

// concerning selects the feeds that a queue waits for. The shared one may have any timer.
func concerning(v *plan.Version, queue string) func(ordered.Feed) bool {
	return func(f ordered.Feed) bool {
		for _, t := range spec.Timers(v.Spec) {
			concerns := func(event string) bool { return v.Concerns(event, t.Name) }
			if (queue == "" || v.QueueOf(t.Name) == queue) && slices.ContainsFunc(eventsOf(v, f), concerns) {
				return true
			}
		}
		return false
	}
}

// eventsOf returns the types of events that a feed delivers.
func eventsOf(v *plan.Version, f ordered.Feed) []string {
	if f.Source != "" {
		return v.SourceEvents(f.Source)
	}
	return []string{f.Type}
}
