package eval

import (
	"slices"

	"github.com/granary-dev/granary/internal/kinds/app/aggregate"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// MaxLateRecords is the longest history of a key from which a decision on a late event computes its features.
const MaxLateRecords = 20_000

// IsLate reports whether a key whose latest event time is newest may have dropped what some features need at a time.
func IsLate(at, newest int64, queries []*pb.Query) bool {
	return slices.ContainsFunc(queries, func(q *pb.Query) bool { return newest-at > AllowedLateness(q) })
}

// AllowedLateness returns how far an event may precede the newest of its key, and still get a feature from the state.
func AllowedLateness(q *pb.Query) int64 {
	if q.Aggregate == appv1.Aggregate_AGGREGATE_LAST && q.Window == 0 { // a newer sample displaces one of any age
		return plan.MaxAhead.Microseconds()
	}
	return max(q.Window, aggregate.MinLateness)
}

// NewLateReplay returns a replay for the live decision on an event at a time.
func NewLateReplay(layout *pb.Layout, queries []*pb.Query, at int64) *aggregate.Replay {
	until := at
	for _, q := range queries {
		until = max(until, at+q.Ahead)
	}
	return aggregate.NewReplay(layout, until, Live)
}
