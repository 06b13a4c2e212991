package warning

import (
	"fmt"
	"math"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// rules are those of one type of decided event.
type rules struct {
	*plan.Decider
	file  *appv1.Spec
	event *plan.Event
	// owner is the event's first, or nil.
	owner *plan.Target
}

func rulesOf(v *plan.Version, event string) *rules {
	e := v.Event(event)
	d := &rules{Decider: e.Decider, file: v.Spec, event: e}
	if roles := plan.OwnersOf(v.Version, event).GetEntities(); len(roles) > 0 {
		d.owner = e.Target(roles[0])
	}
	return d
}

// burstWarnings finds the limits on earlier decisions that concurrent events can exceed. Only an event's owner knows
// each earlier decision. Other entities hold what is known of an event until then, unless they have stale.
func (d *rules) burstWarnings() (warnings []string) {
	for _, t := range d.event.Targets {
		limit := d.limitOn(t)
		if limit != "" && t != d.owner {
			warnings = append(warnings, fmt.Sprintf("concurrent %s events of one %s can all pass %s, because only the "+
				"owner sees their decisions at once; to make it hold, %s", d.Name, t.Role, limit, d.howToOwn(t)))
		}
	}
	return warnings
}

func (d *rules) howToOwn(t *plan.Target) string {
	text := fmt.Sprintf("make %s the owner with entity: %[1]s under decide.%s", t.Role, d.Name)
	if t.StaleMicros != 0 {
		text += ", and remove its stale"
	}
	if d.owner != nil && d.limitOn(d.owner) != "" {
		text += "; " + d.limitOn(d.owner) + " then has the same gap"
	}
	return text
}

// limitOn names the first live rule that limits a feature of these decisions which a target cannot hold, or returns "".
func (d *rules) limitOn(t *plan.Target) string {
	for n, f := range t.Features {
		if !spec.OfDecisions(f) || f.Event != d.Name || f.Role != "" && f.Role != t.Role || t.Holds(n) {
			continue
		}
		for _, i := range d.LiveRulesOn(t.FirstColumn + n) {
			if d.limits(i, t.FirstColumn+n, f) {
				return fmt.Sprintf("the rule %s on %s.%s", d.Rules[i].Name, t.Role, f.Name)
			}
		}
	}
	return ""
}

// limits reports whether a rule may turn against an event as a feature counts more. A test for a new key does not.
func (d *rules) limits(index, column int, f *appv1.Feature) bool {
	r := d.Rules[index]
	var busy int64
	switch f.Aggregate {
	case appv1.Aggregate_AGGREGATE_COUNT, appv1.Aggregate_AGGREGATE_SUM, appv1.Aggregate_AGGREGATE_DISTINCT:
		busy = math.MaxInt64 / 2
	case appv1.Aggregate_AGGREGATE_SINCE_LAST:
	default:
		return false
	}
	grants := r.Points < 0 || r.Then == spec.Approve || spec.Stops(d.DecideSpec, d.Otherwise) &&
		!spec.Stops(d.DecideSpec, r.Then)
	return d.ResultWith(index, column, busy) != grants
}
