package eval

import (
	"reflect"
	"slices"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// This file has the rule for when a recorded value stands, and when it is computed again:
//
//  1. A series keeps the value that it took from a decision or a backfill. A retraction removes that same value.
//  2. A row has the values that its decision served, and those that a backfill has computed from a list.
//  3. A served feature is computed again if a correction has changed the history before it. If the result differs, so
//     are the values derived from it, with the list rows that the decision looked up.
//  4. Any other value is computed from those, and from the present lists.

// Recorded is what the journal has of an event's values.
type Recorded struct {
	// Judgment has the served values that stand. It may be nil.
	Judgment *pb.Judgment
	// Backfilled is from [plan.Supplies.Backfilled].
	Backfilled []byte
	// Served has all values of the decision if [Withdraw] has removed some, and is empty otherwise.
	Served []byte
}

// Withdraw returns a judgment without some outdated features and the values derived from them, and the ids of these.
func Withdraw(e *plan.Event, j *pb.Judgment, features []int) (_ *pb.Judgment, ids []uint32) {
	isWithdrawn := func(input int) bool { return slices.Contains(ids, e.Columns[input].ID) }
	for i := range e.Columns {
		if slices.Contains(features, i) || slices.ContainsFunc(e.Inputs(i), isWithdrawn) {
			ids = append(ids, e.Columns[i].ID)
		}
	}
	return &pb.Judgment{Decision: j.Decision, Values: plan.WithoutValues(j.Values, ids)}, ids
}

// Supply returns the values that some series need beside the served ones. The row has those that no backfill supplied.
func (v Recorded) Supply(e *plan.Event, series []*plan.Aggregated, r Row) []byte {
	supplied := e.SuppliedTo(series, v.Backfilled)
	known := slices.Concat(v.Judgment.GetValues(), supplied)
	return append(supplied, e.Supply(series, known, r.Values, r.Precisions)...)
}

const notJournaled = ^aggregate.Precision(0)

// Journal assembles the rows of stored events, one at a time.
type Journal struct {
	event      *plan.Event
	recorded   Recorded
	precisions []aggregate.Precision
}

// Restore sets the columns whose recorded values stand.
func (j *Journal) Restore(r Row, e *plan.Event, v Recorded) {
	j.event, j.recorded, j.precisions = e, v, j.precisions[:0]
	for range e.Columns {
		j.precisions = append(j.precisions, notJournaled)
	}
	e.SetJournaled(r.Values, j.precisions, v.Backfilled)
	e.SetJournaled(r.Values, j.precisions, v.Judgment.GetValues())
	for i, precision := range j.precisions {
		if j.Has(i) {
			r.Precisions[i] = precision
		}
	}
}

// Has reports whether the last Restore has set a column.
func (j *Journal) Has(column int) bool { return j.precisions[column] != notJournaled }

// Derive completes some columns of the restored row, which must have their features.
func (j *Journal) Derive(r Row, columns []int, lists *plan.Lists) {
	e := j.event
	isNew := func(i int) bool { return !j.Has(i) && (e.IsDerived(i) || i < len(e.Fields) && !e.IsRead(i)) }
	if !slices.ContainsFunc(columns, isNew) {
		return
	}
	var kept []int
	for i := range e.Columns {
		if e.IsDerived(i) && j.Has(i) {
			kept = append(kept, i)
		}
	}
	if len(j.recorded.Served) > 0 {
		kept = j.deriveWithdrawn(r, lists, kept)
	}
	e.DeriveWith(r.Values, r.Precisions, lists.Fresh(), kept...)
	e.SetJournaled(r.Values, r.Precisions, j.recorded.Judgment.GetValues())
}

// deriveWithdrawn sets the derived values that were withdrawn, and adds their columns to the kept ones.
func (j *Journal) deriveWithdrawn(r Row, lists *plan.Lists, kept []int) []int {
	e := j.event
	served := Row{make(plan.Row, len(e.Columns)), slices.Clone(j.precisions)}
	e.SetJournaled(served.Values, served.Precisions, j.recorded.Served)
	isChangedFeature := func(i int) bool {
		return i >= len(e.Fields) && !e.IsDerived(i) && !j.Has(i) &&
			(r.Precisions[i] != served.Precisions[i] || !reflect.DeepEqual(r.Values[i], served.Values[i]))
	}
	var changed []int
	for i := range e.Columns {
		switch {
		case !e.IsDerived(i) || j.Has(i) || served.Precisions[i] == notJournaled:
		case e.DependsOn(i, isChangedFeature):
			changed = append(changed, i)
		default:
			r.Values[i], r.Precisions[i] = served.Values[i], served.Precisions[i]
			kept = append(kept, i)
		}
	}
	e.DeriveWith(r.Values, r.Precisions, lists.AsServed(j.recorded.Judgment.Decision), kept...)
	return append(kept, changed...)
}
