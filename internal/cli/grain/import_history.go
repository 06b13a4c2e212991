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

func (r *importRun) suggestHistory(s *dataset.Set[dataset.Transaction]) {
	if !r.options.History && mostlyBefore(s, time.Now().Add(-24*time.Hour)) {
		fmt.Fprintln(r.app.Err, "warning: most rows are more than a day old, and their fraud alerts will reach live "+
			"subscriptions and webhooks; pass --history to train the model without alerts")
	}
}

// mostlyBefore reports whether more than half of the transactions precede a time.
func mostlyBefore(s *dataset.Set[dataset.Transaction], cutoff time.Time) bool {
	if s.Last.Before(cutoff) {
		return s.Len > 0
	}
	old := 0
	for t, err := range s.All() { // in time order; the import reports a read error
		if err != nil || !t.Time.Before(cutoff) {
			break
		}
		old++
	}
	return old > s.Len/2
}
