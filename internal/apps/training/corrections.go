package training

import (
	"slices"

	"github.com/granary-dev/granary/internal/kinds/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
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
	var ids []uint32
	isDropped := func(input int) bool { return slices.Contains(ids, c.Event.Columns[input].ID) }
	for i := range c.Event.Columns {
		if slices.Contains(columns, i) || slices.ContainsFunc(c.Event.Inputs(i), isDropped) {
			ids = append(ids, c.Event.Columns[i].ID)
		}
	}
	for id := range plan.SplitValues(e.Judgment.Values) {
		e.Corrected = e.Corrected || slices.Contains(ids, id) && slices.Contains(c.needsByType[c.Event].Values, id)
	}
	kept := plan.WithoutValues(e.Judgment.Values, ids)
	e.Judgment = &pb.Judgment{Decision: e.Judgment.Decision, Values: kept}
}
