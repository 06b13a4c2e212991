package backtest

import (
	"bytes"
	"maps"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/internal/apps/training"
	"github.com/granary-dev/granary/internal/kinds/app/aggregate"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// outcomes computes the features that count earlier decisions from those of the backtest. Until these differ from the
// stored ones for a key, its rows keep their values, which also reflect the order of arrival.
type outcomes struct {
	app    *plan.App
	event  *plan.Event
	series map[uint32]bool
	// keys has only the keys with a decision that such a feature counts.
	keys map[string]*decidedKey
}

type decidedKey struct {
	state       *pb.Entity
	lastArrival int64
	diverged    bool
}

func newOutcomes(q Query) outcomes {
	o := outcomes{q.App, q.Event, map[uint32]bool{}, map[string]*decidedKey{}}
	for _, t := range q.Event.Targets {
		for i, f := range t.Features {
			if spec.OfDecisions(f) && f.Event == q.Event.Name {
				o.series[t.Queries[i].Series] = true
			}
		}
	}
	return o
}

func (o outcomes) clone() outcomes {
	o.keys = maps.Clone(o.keys)
	for name, k := range o.keys {
		o.keys[name] = &decidedKey{proto.CloneOf(k.state), k.lastArrival, k.diverged}
	}
	return o
}

// find returns the key of a row, or nil. It applies the time to live.
func (o outcomes) find(t *plan.Target, row *training.Row) *decidedKey {
	k := o.keys[t.GrainKey(row.Values)]
	if k == nil || t.TtlMicros != 0 && row.Arrived > k.lastArrival+t.TtlMicros {
		return nil
	}
	k.lastArrival = max(k.lastArrival, row.Arrived)
	return k
}

// correct replaces the features of a row's diverged keys, and reports whether it has any.
func (o outcomes) correct(row *training.Row) (changed bool) {
	if len(o.keys) == 0 {
		return false
	}
	for _, t := range o.event.Targets {
		k := o.find(t, row)
		if k == nil || !k.diverged {
			continue
		}
		for i, q := range t.Queries {
			if o.series[q.Series] {
				column := t.FirstColumn + i
				row.Values[column], row.Precisions[column] = plan.Evaluate(k.state, q, row.Time)
				changed = true
			}
		}
	}
	return changed
}

// count adds the decision on a row to its keys.
func (o outcomes) count(row *training.Row, decision *appv1.Decision) {
	if len(o.series) == 0 {
		return
	}
	for _, t := range o.event.Targets {
		own := samplesOf(o.series, t, row, plan.Fact{Decision: decision})
		stored := samplesOf(o.series, t, row, plan.Fact{Decision: row.Judgment.GetDecision()})
		name := t.GrainKey(row.Values)
		if name == "" || own == nil && stored == nil {
			continue
		}
		k := o.find(t, row)
		if k == nil {
			k = &decidedKey{state: &pb.Entity{Layout: o.app.Layout(t.Name)}, lastArrival: row.Arrived}
			o.keys[name] = k
		}
		aggregate.Of(k.state).Apply(own)
		k.diverged = k.diverged || !bytes.Equal(own.GetSamples(), stored.GetSamples())
	}
}
