package warning

import (
	"fmt"
	"slices"
	"strings"

	"github.com/granary-dev/granary/internal/kinds/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// amountWarnings finds the rules that set a label's amounts against a sum which leaves out some of their events. The
// refund of a declined payment would then free room under a limit.
func (d *rules) amountWarnings() (warnings []string) {
	for _, t := range d.event.Targets {
		for a, amounts := range t.Features {
			for s, sum := range t.Features {
				keys := missingKeys(amounts, sum)
				if keys != nil && d.offsets(t, s, a) {
					warnings = append(warnings, fmt.Sprintf("%s.%s also counts the %s of a %s that %[1]s.%[5]s leaves out, "+
						"and a rule sets one against the other; add %[6]s to %[1]s.%[2]s",
						t.Name, amounts.Name, amounts.AmountOf, amounts.Event, sum.Name, strings.Join(keys, ", ")))
				}
			}
		}
	}
	slices.Sort(warnings)
	return slices.Compact(warnings) // an entity may have several roles
}

// offsets takes the indexes of two features.
func (d *rules) offsets(t *plan.Target, sum, amounts int) bool {
	return slices.ContainsFunc(d.LiveRulesOn(t.FirstColumn+amounts), func(rule int) bool {
		readsSum := slices.Contains(d.LiveRulesOn(t.FirstColumn+sum), rule)
		return readsSum && d.Offsets(rule, t.FirstColumn+sum, t.FirstColumn+amounts)
	})
}

// missingKeys returns the keys with which a sum leaves out events, and which a sum of their labels' amounts lacks.
func missingKeys(amounts, sum *appv1.Feature) (keys []string) {
	if amounts.AmountOf == "" || sum.Aggregate != appv1.Aggregate_AGGREGATE_SUM || sum.Event != amounts.Event {
		return nil
	}
	if len(sum.Outcomes) > 0 && len(amounts.Outcomes) == 0 {
		keys = append(keys, "outcome: ["+strings.Join(sum.Outcomes, ", ")+"]")
	}
	if sum.Rule != "" && amounts.Rule == "" {
		keys = append(keys, "rule: "+sum.Rule)
	}
	if sum.Unless != "" && sum.Unless != amounts.AmountOf && amounts.Unless == "" {
		keys = append(keys, "unless: "+sum.Unless)
	}
	return keys
}
