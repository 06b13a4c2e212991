package limits

import (
	"fmt"
	"slices"
	"strings"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// checkRefunds finds a rule that sets a label's amounts against a sum which leaves out some of their events. The refund
// of a declined payment would then free room under a limit.
func (d *rules) checkRefunds(t *plan.Target) error {
	for a, amounts := range t.Features {
		for s, sum := range t.Features {
			keys := missingKeys(amounts, sum)
			if keys != nil && d.offsets(t, s, a) {
				return fmt.Errorf("a rule sets %s.%s against %[1]s.%[3]s, but they cover different %[4]s events, so an amount "+
					"could free room that was never used; give %[1]s.%[2]s {%[5]s}", t.Name, amounts.Name, sum.Name,
					amounts.Event, strings.Join(keys, ", "))
			}
		}
	}
	return nil
}

// offsets takes the indexes of two features.
func (d *rules) offsets(t *plan.Target, sum, amounts int) bool {
	return slices.ContainsFunc(d.LiveRulesOn(t.FirstColumn+amounts), func(rule int) bool {
		readsSum := slices.Contains(d.LiveRulesOn(t.FirstColumn+sum), rule)
		return readsSum && d.Offsets(rule, t.FirstColumn+sum, t.FirstColumn+amounts)
	})
}

// missingKeys returns the keys with which a sum selects its events, where a sum of their labels' amounts differs.
func missingKeys(amounts, sum *appv1.Feature) (keys []string) {
	if amounts.AmountOf == "" || sum.Aggregate != appv1.Aggregate_AGGREGATE_SUM || sum.Event != amounts.Event {
		return nil
	}
	add := func(isSet, differs bool, key string) {
		if isSet && differs {
			keys = append(keys, key)
		}
	}
	isLonger := amounts.WindowMicros == 0 || amounts.WindowMicros > sum.WindowMicros
	add(sum.WindowMicros != 0, isLonger, "over: "+spec.FormatMicros(sum.WindowMicros))
	add(sum.AheadMicros != nil || amounts.AheadMicros != nil, plan.AheadOfTotal(amounts) > plan.AheadOfTotal(sum),
		"ahead: "+spec.FormatMicros(plan.AheadOfTotal(sum)))
	add(sum.Since != "", sum.Since != amounts.Since, "since: "+sum.Since)
	add(sum.Role != "", sum.Role != amounts.Role, "as: "+sum.Role)
	add(sum.Where != "", sum.Where != amounts.Where, fmt.Sprintf("where: %q", sum.Where))
	add(sum.Outcomes != nil, !slices.Equal(sum.Outcomes, amounts.Outcomes),
		"outcome: ["+strings.Join(sum.Outcomes, ", ")+"]")
	add(sum.Rule != "", sum.Rule != amounts.Rule, "rule: "+sum.Rule)
	add(sum.Unless != "" && sum.Unless != amounts.AmountOf, sum.Unless != amounts.Unless, "unless: "+sum.Unless)
	return keys
}
