package training

import (
	"cmp"

	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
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
// unless it was stopped or is void. The query must have WithLabels.
func (r *Row) Truth(e *plan.Event, label int) (value, known bool) {
	if given := r.Labels[label]; given != nil {
		return given.Value, true
	}
	return false, r.Mature(e.Labels[label]) && r.canMature(e, label)
}

// Awaits reports whether only the row's age keeps its [Row.Truth] from being false.
func (r *Row) Awaits(e *plan.Event, label int) bool {
	return !r.Mature(e.Labels[label]) && r.canMature(e, label)
}

func (r *Row) canMature(e *plan.Event, label int) bool {
	return e.Labels[label].OtherwiseFalse && r.Labels[label] == nil && !r.Stopped(e) && !r.Void(e, label)
}

// Void reports whether the row lacks a label, and the one that its unless names is true.
func (r *Row) Void(e *plan.Event, label int) bool {
	unless := e.Labels[label].Unless
	return unless != "" && eval.IsVoid(r.Labels[label], r.Labels[spec.Index(e.Labels, unless)])
}

// Age returns the microseconds from the row to the end of the data. With [Query.Unordered], it covers only the events
// that were read before the row. A range looks no further than its rows need to be mature.
func (r *Row) Age() int64 { return r.now - r.Time }

// Mature reports whether the row's [Row.Age] is enough for a label to have arrived.
func (r *Row) Mature(l *plan.Label) bool { return r.Age() >= l.Maturity() }

// matureAt returns the time from which the [Row.Truth] of an unlabelled row no longer changes.
func (c *computation) matureAt(row int64) int64 {
	at := row
	for _, l := range c.Event.Labels {
		if c.WithLabels && l.OtherwiseFalse {
			at = max(at, row+l.Maturity())
		}
	}
	return at
}
