package eval

import (
	"slices"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/plan"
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

// LateStates returns, for each query, the state that it reads at a past time, as in [aggregate.NewReplay].
// fill gives a replay the key's history. Each look-ahead has its own, because later samples push earlier ones out.
func LateStates(layout *pb.Layout, queries []*pb.Query, at, arrived int64, fill func(*aggregate.Replay) error,
) (states []*pb.Entity, _ error) {
	byAhead := map[int64]*pb.Entity{}
	for _, q := range queries {
		if byAhead[q.Ahead] == nil {
			replay := aggregate.NewReplay(layout, at+q.Ahead, arrived)
			err := fill(replay)
			if err != nil {
				return nil, err
			}
			byAhead[q.Ahead] = replay.Entity
		}
		states = append(states, byAhead[q.Ahead])
	}
	return states, nil
}

// Arrivals has the samples of one key, from which a decision on a very late event computes its features.
type Arrivals struct {
	samples []byte
	ends    []int
}

// Reset drops the samples.
func (a *Arrivals) Reset() { a.samples, a.ends = a.samples[:0], a.ends[:0] }

// Add takes the samples of the next update.
func (a *Arrivals) Add(samples []byte) {
	if len(samples) > 0 && len(a.ends) <= MaxLateRecords {
		a.samples = append(a.samples, samples...)
		a.ends = append(a.ends, len(a.samples))
	}
}

// LateStates returns the [LateStates] of a live decision at an event time, or nil if it reads the key's present state.
func (a *Arrivals) LateStates(state *pb.Entity, queries []*pb.Query, at int64) []*pb.Entity {
	if len(a.ends) > MaxLateRecords || !IsLate(at, aggregate.Newest(state), queries) {
		return nil
	}
	states, _ := LateStates(state.Layout, queries, at, Live, a.fill) // it cannot fail
	return states
}

func (a *Arrivals) fill(replay *aggregate.Replay) error {
	for again := true; again; again = replay.Restart() {
		start := 0
		for _, end := range a.ends {
			replay.Add(a.samples[start:end])
			start = end
		}
	}
	return nil
}
