package ranking

import (
	"slices"
	"time"

	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// reportTime marks the empty list of a backdated request that has found no item with a catalogue row at its time.
func (w *ranking) reportTime() {
	isEmpty := len(w.out.Items) == 0 && w.request.Offset == 0 && len(w.out.Unavailable) == 0
	if !isEmpty || w.request.age <= 0 || w.Item.Delisting() < 0 || slices.ContainsFunc(w.candidates, w.hasCatalogRow) {
		return
	}
	// An index that has served only backdated requests has no later items either.
	isNamed := func(c candidate) bool { return c.source != "" }
	hasEmptyIndex := len(w.cursors) > 0 && !slices.ContainsFunc(w.candidates, isNamed)
	if w.out.Filtered > 0 || hasEmptyIndex && w.request.age > time.Minute {
		note(&w.out.Failed, "time")
	}
}

// hasCatalogRow is false for a candidate that was not read.
func (w *ranking) hasCatalogRow(c candidate) bool {
	if c.copies == nil {
		return false
	}
	w.load(&c)
	catalog := w.Item.Features[w.Item.Delisting()].Event
	for i, f := range w.Item.Features {
		isLatest := f.Event == catalog && f.Aggregate == appv1.Aggregate_AGGREGATE_LAST
		if isLatest && len(plan.ElementsOf(w.row[w.Item.FirstColumn+i])) > 0 {
			return true
		}
	}
	return false
}
