package history

import (
	"context"
	"slices"

	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/grains/app/kinds/orderkind"
	"github.com/granary-dev/granary/grains/app/plan"
)

var _ training.Corrections = (*Reader)(nil)

// Outdated implements [training.Corrections].
func (r *Reader) Outdated(e training.Event, declared *plan.Event, fields plan.Row) (columns []int) {
	at := declared.Time(fields, e.FallbackTime())
	if !e.IsLive(at) {
		columns = append(r.skippedColumns(declared, at), r.unorderedColumns(e, declared, at)...)
	}
	r.retractions.Lock()
	defer r.retractions.Unlock()
	index := r.retractions.index
	if index == nil || index.spans == 0 {
		return columns
	}
	aliases := declared.Aliases(e.JSON, fields, e.Lost)
	for _, t := range declared.Targets {
		key := t.GrainKey(fields)
		if key != "" {
			columns = index.appendAffected(columns, t, key, at, e.Arrived)
		}
		erased := func(a plan.Alias) bool { return a.Key == key && a.Erased }
		if key == "" && slices.Contains(e.Lost, t.GrainName()) || slices.ContainsFunc(aliases, erased) {
			for i := range t.Features { // without the key, any retraction may have changed them
				columns = append(columns, t.FirstColumn+i)
			}
		}
		for _, alias := range aliases {
			if alias.Key == key {
				columns = index.appendAffected(columns, t, alias.Other, at, e.Arrived)
			}
		}
	}
	return columns
}

// skippedColumns returns the features whose windows reach events that their backfill has skipped. A draft does not know
// the cutoffs, so they come from the active version.
func (r *Reader) skippedColumns(declared *plan.Event, at int64) (columns []int) {
	active := r.App.Active.Event(declared.Name)
	if active == nil {
		return nil
	}
	for _, t := range active.Targets {
		for i, q := range t.Queries {
			if q.SkippedBefore == 0 || at-q.Window >= q.SkippedBefore {
				continue
			}
			if column := declared.ColumnByID(active.Columns[t.FirstColumn+i].ID); column >= 0 {
				columns = append(columns, column)
			}
		}
	}
	return columns
}

func (r *Reader) loadOrder(ctx context.Context) error {
	if r.order.Load() != nil {
		return nil
	}
	order, err := entities.HistoryOrder(ctx, r.Locate.Grains, r.App.Active.Spec.App)
	if err == nil {
		r.order.CompareAndSwap(nil, order)
	}
	return err
}

// unorderedColumns returns the features in which the decision on a past event may have missed earlier events: because
// those came later, or because its keys had moved on.
func (r *Reader) unorderedColumns(e training.Event, declared *plan.Event, at int64) (columns []int) {
	var incomplete []uint32
	all := orderkind.MissedEvents(r.order.Load(), at)
	if !all {
		incomplete = plan.IncompleteValues(e.Judgment.GetValues())
	}
	if !all && incomplete == nil {
		return nil
	}
	for _, t := range declared.Targets {
		for i := t.FirstColumn; i < t.FirstColumn+len(t.Queries); i++ {
			if all || slices.Contains(incomplete, declared.Columns[i].ID) {
				columns = append(columns, i)
			}
		}
	}
	return columns
}
