package warning

import (
	"fmt"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/excerpt"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const maxNamedEdits = 4

// OfExperiments describes the comparisons that a new spec affects. The one before it may be nil.
func OfExperiments(before, after *appv1.Spec) (warnings []string) {
	for _, running := range before.GetRank() {
		next := spec.Find(after.Rank, running.Name)
		if next == nil || len(running.Variants) == 1 {
			continue
		}
		edits := plan.RankEdits(before, after, running.Name)
		if len(edits) > 0 {
			warnings = append(warnings, fmt.Sprintf("the experiment on %s ends and its counts start again, because its "+
				"lists depend on the change of %s", next.Name, excerpt.List(edits, maxNamedEdits)))
		}
	}
	return warnings
}

// currencyWarnings finds the experiments that may add different currencies.
func currencyWarnings(s *appv1.Spec) (warnings []string) {
	for _, label := range s.Labels {
		if _, mixed := spec.LabelCurrency(s, label); mixed && spec.IsRanked(s, label.Event) {
			warnings = append(warnings, fmt.Sprintf("the amounts of %s may be in several currencies; select one, as in "+
				"where: currency == 'EUR', or convert them in a field with a name such as eur_cents", label.Name))
		}
	}
	return warnings
}
