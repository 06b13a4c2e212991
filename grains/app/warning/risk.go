package warning

import (
	"fmt"
	"slices"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// OutcomeRisks describes how a spec may let through what its author wants stopped. The spec before it may be nil.
func OutcomeRisks(before, after *appv1.Spec) (risks []string) {
	for _, old := range before.GetDecide() {
		d := spec.Find(after.Decide, old.Name)
		if d == nil {
			risks = append(risks, fmt.Sprintf("%s events are no longer decided, so no rule or block stops them", old.Name))
			continue
		}
		known := append(spec.Outcomes(old), spec.Approve, spec.Review)
		for _, outcome := range spec.Outcomes(d) {
			if !slices.Contains(known, outcome) && !spec.Stops(d, outcome) {
				risks = append(risks, fmt.Sprintf("%s events get the new outcome %q, which is not a stop; check that your "+
					"service handles it", d.Name, outcome))
			}
		}
	}
	return risks
}
