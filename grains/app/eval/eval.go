// Package eval has the rules that every driver of an app shares: how a row is assembled, when a key expires, and what a
// changed label does. Live decisions, rankings, previews, training sets and backtests differ only in where they keep
// the entities.
//
// Invariant: the same events and labels, arriving at the same times, give the same rows in every driver.
package eval

import (
	"math"
	"slices"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/ranking"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Row is some columns of an event. An unknown value is null: a count of 0 would pass for a fact.
type Row struct {
	Values     plan.Row
	Precisions []aggregate.Precision
}

// NewRow returns a row of nulls.
func NewRow(columns int) Row {
	return Row{make(plan.Row, columns), make([]aggregate.Precision, columns)}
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
// The kept derived values stay as they are.
func (r Row) Assemble(e *plan.Event, keys []string, store Store, lists *plan.Lists, kept ...int) {
	for i, t := range e.Targets {
		if keys[i] == "" {
			continue
		}
		first, end := t.FirstColumn, t.FirstColumn+len(t.Queries)
		store.Read(t, keys[i], Row{r.Values[first:end], r.Precisions[first:end]})
	}
	e.DeriveWith(r.Values, r.Precisions, lists, kept...)
}

// Live is the arrival of a live event, for which every label counts unless it has a later time.
const Live = math.MaxInt64

// Feature evaluates an unpacked entity for a live event at an event time.
func Feature(entity *pb.Entity, q *pb.Query, at int64) (any, aggregate.Precision) {
	return plan.EvaluateFor(entity, q, at, Live)
}

// AppendFeatures encodes the features of an unpacked entity for an event that arrived at a journal time. Nodes of
// different releases exchange this encoding.
func AppendFeatures(data []byte, entity *pb.Entity, queries []*pb.Query, at, arrived int64) []byte {
	for _, q := range queries {
		value, precision := plan.EvaluateFor(entity, q, at, arrived)
		data = plan.AppendValue(append(data, byte(precision)), value)
	}
	return data
}

// Decode sets all columns from [AppendFeatures].
func (r Row) Decode(data []byte) (rest []byte) {
	for i := range r.Values {
		data = r.DecodeColumn(i, data)
	}
	return data
}

// DecodeColumn sets one column to the next feature, or to an incomplete null if there is none.
func (r Row) DecodeColumn(i int, data []byte) (rest []byte) {
	if len(data) == 0 {
		r.Values[i], r.Precisions[i] = nil, aggregate.Incomplete
		return nil
	}
	r.Precisions[i] = aggregate.Precision(data[0])
	r.Values[i], rest = plan.ConsumeValue(data[1:])
	return rest
}

// DecodeCopy is [Row.Decode] for the features that a ranking reads.
func DecodeCopy(v *plan.View, data []byte) (_ *ranking.Copy, rest []byte) {
	r := NewRow(len(v.Features))
	rest = r.Decode(data)
	return &ranking.Copy{Values: r.Values, Precisions: r.Precisions}, rest
}

// Series is a set of series, by id.
type Series map[uint32]bool

// Add adds those that a query reads.
func (s Series) Add(q *pb.Query) {
	for _, id := range plan.SeriesOf(q) {
		s[id] = true
	}
}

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
