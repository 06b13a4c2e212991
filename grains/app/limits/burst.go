package limits

import (
	"fmt"
	"math"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// checkBursts finds a limit that concurrent events can exceed. Only an event's owner knows each earlier decision. Other
// entities hold what is known of an event until then, unless they have stale.
func (d *rules) checkBursts(t *plan.Target) error {
	for n, f := range t.Features {
		if t == d.owner || f.Event != d.Name || f.Label != "" || f.AmountOf != "" || t.Holds(n) ||
			f.Role != "" && f.Role != t.Role {
			continue
		}
		remedy := fmt.Sprintf("make %s the owner with entity: %[1]s under decide.%s", t.Role, d.Name)
		if t.StaleMicros != 0 {
			remedy = "remove stale from " + t.Name
		}
		for _, i := range d.LiveRulesOn(t.FirstColumn + n) {
			if (spec.OfDecisions(f) || d.MayStop(i)) && d.limits(i, t.FirstColumn+n, f) {
				return fmt.Errorf("concurrent %s events of one %s could all pass the rule %s on %[2]s.%[4]s; %s", d.Name, t.Role,
					d.Rules[i].Name, f.Name, remedy)
			}
		}
	}
	return nil
}

// limits reports whether a rule may turn against an event as a feature counts more. A test for a new key does not.
func (d *rules) limits(index, column int, f *appv1.Feature) bool {
	r := d.Rules[index]
	var busy int64
	if plan.IsCumulative(f) {
		busy = math.MaxInt64 / 2
	} else if f.Aggregate != appv1.Aggregate_AGGREGATE_SINCE_LAST {
		return false
	}
	grants := r.Points < 0 || r.Then == spec.Approve || spec.Stops(d.DecideSpec, d.Otherwise) &&
		!spec.Stops(d.DecideSpec, r.Then)
	return d.ResultWith(index, column, busy) != grants
}
