package training

import (
	"slices"

	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/plan"
)

// Corrections is implemented by a source in which a decision may have seen another history than the one that it yields.
type Corrections interface {
	// Outdated returns the columns of the features that must be computed again for an event that was read.
	Outdated(e Event, declared *plan.Event, fields plan.Row) []int
}

// dropOutdated removes the outdated features from a row's judgment, with the values that were derived from them.
func (c *computation) dropOutdated(e *parsed) {
	if c.corrections == nil || e.Judgment == nil || !c.isRow(e.declared, e.order) {
		return
	}
	columns := c.corrections.Outdated(e.Event, e.declared, e.fields)
	if columns == nil {
		return
	}
	standing, ids := eval.Withdraw(c.Event, e.Judgment, columns)
	for id := range plan.SplitValues(e.Judgment.Values) {
		e.Corrected = e.Corrected || slices.Contains(ids, id) && slices.Contains(c.needsByType[c.Event].Values, id)
	}
	e.Judgment, e.served = standing, e.Judgment.Values
}

func (e *Event) recorded() eval.Recorded {
	return eval.Recorded{Judgment: e.Judgment, Backfilled: e.Backfilled, Served: e.served}
}
