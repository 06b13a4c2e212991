package training

import (
	"cmp"

	"github.com/granary-dev/granary/internal/base/duration"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	"github.com/granary-dev/granary/internal/kinds/learn"
)

// Stopped reports whether the event's decision kept it from taking place. Decisions of earlier releases lack the flag,
// so an outcome that the declared event lists as a stop counts too.
func (e Event) Stopped(declared *plan.Event) bool {
	d := e.Judgment.GetDecision()
	if d == nil || e.History {
		return false
	}
	return d.Stopped || declared.Decider != nil && spec.Stops(declared.Decider.DecideSpec, d.Outcome)
}

// Weight returns the number of events that this one stands for. It is 1 unless the event was held out.
func (e Event) Weight() float64 { return cmp.Or(e.Judgment.GetDecision().GetHoldout().GetWeight(), 1) }

// Truth returns the value of one of [plan.Event.Labels]. With otherwise: false, a mature event without one is false,
// unless it was stopped. The query must have WithLabels.
func (r *Row) Truth(e *plan.Event, label int) (value, known bool) {
	if given := r.Labels[label]; given != nil {
		return given.Value, true
	}
	return false, e.Labels[label].OtherwiseFalse && r.now-r.Time >= maturity(e.Labels[label]) && !r.Stopped(e)
}

func maturity(l *plan.Label) int64 {
	return cmp.Or(l.AfterMicros, (learn.DefaultMaturityDays * duration.Day).Microseconds())
}

// matureAt returns the time from which the [Row.Truth] of an unlabelled row no longer changes.
func (c *computation) matureAt(row int64) int64 {
	at := row
	for _, l := range c.Event.Labels {
		if c.WithLabels && l.OtherwiseFalse {
			at = max(at, row+maturity(l))
		}
	}
	return at
}
