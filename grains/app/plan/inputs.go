package plan

import (
	"slices"

	"google.golang.org/protobuf/proto"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// IsDerived reports whether a column is a derived value.
func (e *Event) IsDerived(column int) bool { return column >= len(e.Columns)-len(e.derived) }

// Inputs returns the columns from which a derived column is computed. They all precede it. Other columns have none.
func (e *Event) Inputs(column int) []int {
	if !e.IsDerived(column) {
		return nil
	}
	uses := e.derived[column-len(e.Columns)+len(e.derived)].Uses
	isList := func(variable int) bool { return variable >= column }
	return slices.DeleteFunc(slices.Clone(uses), isList)
}

// MissingBefore returns a copy of a query for a series that may lack the events before a time. With 0 it lacks none.
// Callers compute that series from the journal, so it has the events that a backfill skipped.
func MissingBefore(q *pb.Query, before int64) *pb.Query {
	q = proto.CloneOf(q)
	q.IncompleteBefore, q.SkippedBefore = before, 0
	return q
}
