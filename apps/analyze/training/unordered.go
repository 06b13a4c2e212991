package training

import (
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// SortKey orders the events of a [Query.Unordered] as a sort by event time would.
func (r *Row) SortKey() [4]int64 {
	return [4]int64{r.Time, r.Arrived, ownerHash(r.Owner), int64(r.Seq)}
}

// Lookback returns the age of the oldest sample that can affect the value of a feature.
func Lookback(q *pb.Query, shape *pb.Shape) int64 { return allWindows.lookback(q, shape) }
