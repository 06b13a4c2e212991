// Package eval has the rules that every driver of an app shares: how a row is assembled, when a key expires, and what a
// changed label does. Live decisions, previews, training sets, backtests and app tests differ only in where they keep
// the entities.
//
// Invariant: the same events and labels, arriving at the same times, give the same rows in every driver.
package eval

import (
	"math"
	"slices"

	"github.com/granary-dev/granary/internal/kinds/app/aggregate"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Row is some columns of an event. An unknown value is null: a count of 0 would pass for a fact.
type Row struct {
	Values     plan.Row
	Precisions []aggregate.Precision
}

// Store has the entities as one event sees them.
type Store interface {
	// Read sets the features of the target with a grain key. It may leave some as they are.
	Read(t *plan.Target, key string, features Row)
}

// Reset makes a row of all columns, with only the fields set. It reuses the row's memory.
func (r *Row) Reset(e *plan.Event, fields plan.Row) {
	r.Values = e.Widen(append(r.Values[:0], fields...))
	r.Precisions = append(r.Precisions[:0], make([]aggregate.Precision, len(e.Columns))...)
}

// Clone returns a copy.
func (r Row) Clone() Row { return Row{slices.Clone(r.Values), slices.Clone(r.Precisions)} }

// Assemble sets the features and then the derived values. keys has the grain key of each target, or "" to skip it.
func (r Row) Assemble(e *plan.Event, keys []string, store Store, lists *plan.Lists) {
	for i, t := range e.Targets {
		if keys[i] == "" {
			continue
		}
		first, end := t.FirstColumn, t.FirstColumn+len(t.Queries)
		store.Read(t, keys[i], Row{r.Values[first:end], r.Precisions[first:end]})
	}
	e.DeriveWith(r.Values, r.Precisions, lists)
}

// Feature evaluates an unpacked entity for a decision at an event time. Every label that has arrived counts, unless
// it has a later time.
func Feature(entity *pb.Entity, q *pb.Query, at int64) (any, aggregate.Precision) {
	if aggregate.Of(entity).Retired(q.Series) {
		return nil, aggregate.Incomplete
	}
	return plan.EvaluateFor(entity, q, at, math.MaxInt64)
}

// Series is a set of series, by id.
type Series map[uint32]bool

// Samples returns what the set takes from a fact about an event, or nil. It also reports whether the fact reaches the
// key at all, through any series.
func (s Series) Samples(t *plan.Target, fields plan.Row, fact plan.Fact, at int64) (_ *pb.Update, reaches bool) {
	var all, selected aggregate.Builder
	t.Sample(&all, fields, fact, at, 0)
	aggregate.Samples(all.Update, func(series uint32, sample aggregate.Sample) {
		if s[series] {
			selected.Add(series, sample)
		}
	})
	return selected.Update, all.Update != nil
}
