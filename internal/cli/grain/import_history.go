package grain

import (
	"fmt"
	"time"

	"github.com/granary-dev/granary/internal/cli"
	"github.com/granary-dev/granary/internal/dataset"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// historyVersion is the first version of the account kind that honours the field history.
const historyVersion = 4

func (r *importRun) checkHistory(account *granaryv1.Kind) error {
	if !r.options.History || account.GetVersion() >= historyVersion {
		return nil
	}
	return cli.Fail(`upgrade every node and check with "granary kind show account", or omit --history`,
		"import: --history needs version %d of the kind account; the active version %d would raise alerts",
		historyVersion, account.GetVersion())
}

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
