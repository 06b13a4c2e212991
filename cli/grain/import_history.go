package grain

import (
	"fmt"
	"time"

	"github.com/granary-dev/granary/dataset"
)

// suggestHistory warns if old rows would have the effects of live ones.
func suggestHistory[T any](r *importRun, s *dataset.Set[T], timeOf func(T) time.Time, effect, remedy string) {
	if !r.options.History && !s.Last.IsZero() && mostlyOld(s, timeOf) {
		fmt.Fprintf(r.app.Err, "warning: most rows are more than a day old, and their %s will reach live "+
			"subscriptions and webhooks; pass --history to %s\n", effect, remedy)
	}
}

// mostlyOld reports whether more than half of the rows are more than a day old.
func mostlyOld[T any](s *dataset.Set[T], timeOf func(T) time.Time) bool {
	cutoff := time.Now().Add(-24 * time.Hour)
	if s.Last.Before(cutoff) {
		return s.Len > 0
	}
	old := 0
	for t, err := range s.All() { // in time order; the import reports a read error
		if err != nil || !timeOf(t).Before(cutoff) {
			break
		}
		old++
	}
	return old > s.Len/2
}
