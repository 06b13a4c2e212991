package plan

import (
	"fmt"
	"math"
	"slices"

	"github.com/granary-dev/granary/internal/kinds/app/spec"
	"github.com/granary-dev/granary/internal/kinds/rule"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// burstWarnings finds the limits on earlier decisions that concurrent events can exceed. Only an event's owner knows
// each earlier decision. Other entities hold what is known of an event until then, unless they have stale.
func (e *Event) burstWarnings() (warnings []string) {
	for _, t := range e.Targets {
		limit := e.Decider.limitOn(t)
		if limit != "" && slices.Index(e.owners, t) != 0 {
			warnings = append(warnings, fmt.Sprintf("concurrent %s events of one %s can all pass %s, because only the "+
				"owner sees their decisions at once; to make it hold, %s", e.Name, t.Role, limit, e.howToOwn(t)))
		}
	}
	return warnings
}

func (e *Event) howToOwn(t *Target) string {
	text := fmt.Sprintf("make %s the owner with entity: %[1]s under decide.%s", t.Role, e.Name)
	if t.StaleMicros != 0 {
		text += ", and remove its stale"
	}
	if len(e.owners) > 0 && e.Decider.limitOn(e.owners[0]) != "" {
		text += "; " + e.Decider.limitOn(e.owners[0]) + " then has the same gap"
	}
	return text
}

// limitOn names the first live rule that limits a feature of these decisions which a target cannot hold, or returns "".
func (d *Decider) limitOn(t *Target) string {
	for n, f := range t.Features {
		if !spec.OfDecisions(f) || f.Event != d.Name || f.Role != "" && f.Role != t.Role {
			continue
		}
		isHeld := func(s source) bool { return s.Shape.Id == t.Queries[n].Series && s.countsHeld(Possible) }
		if t.StaleMicros == 0 && slices.ContainsFunc(t.sources, isHeld) {
			continue
		}
		for i, r := range d.Rules {
			if !r.Shadow && d.limits(i, t.FirstColumn+n, f) {
				return fmt.Sprintf("the rule %s on %s.%s", r.Name, t.Role, f.Name)
			}
		}
	}
	return ""
}

// limits reports whether a rule may turn against an event as a feature counts more. A test for a new key does not.
func (d *Decider) limits(index, column int, f *appv1.Feature) bool {
	condition, r := d.conditions[index], d.Rules[index]
	if !d.event.dependsOn(condition, column) {
		return false
	}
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
	return d.resultWith(index, column, busy) != grants
}

// resultWith evaluates a rule for one value of a numeric column, with all other inputs unknown.
func (d *Decider) resultWith(index, column int, value int64) any {
	size := len(d.event.Columns) + len(spec.RuleVariables(d.event.file, d.DecideSpec))
	values := slices.Repeat([]any{rule.Unknown{}}, size)
	values[column] = value
	if d.event.Columns[column].Type == appv1.Type_TYPE_DOUBLE {
		values[column] = float64(value)
	}
	return d.conditions[index].Evaluate(values)
}

// dependsOn reports whether a condition uses a column, also through derived values.
func (e *Event) dependsOn(condition *rule.Expression, column int) bool {
	return slices.ContainsFunc(condition.Uses, func(variable int) bool {
		return variable < len(e.Columns) && e.DependsOn(variable, func(i int) bool { return i == column })
	})
}
