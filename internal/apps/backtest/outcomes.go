package backtest

import (
	"bytes"
	"errors"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/internal/apps/training"
	"github.com/granary-dev/granary/internal/kinds/app/aggregate"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// ErrTooManyKeys says that a backtest has exceeded [Query.MaxOutcomeBytes].
var ErrTooManyKeys = errors.New("the features with outcome or rule count too many decisions for the memory of a " +
	"backtest; let them select fewer, end the backtest earlier, or run granary eval app on an export")

// keyBytes estimates the memory of a key without its samples.
const keyBytes = 600

// outcomes computes the features that count earlier decisions from those of the backtest. Until these differ from the
// stored ones for a key, its rows keep their values, which also reflect the order of arrival.
type outcomes struct {
	*Query
	series map[uint32]bool
	// keys has only the keys with a decision that such a feature counts.
	keys map[string]*decidedKey
	// bytes estimates their memory.
	bytes int
}

type decidedKey struct {
	state *pb.Entity
	// renewed is the latest arrival among the counted rows, and life is as in [training.Row.Lives].
	renewed, life int64
	diverged      bool
}

func newOutcomes(q Query) outcomes {
	return outcomes{Query: &q, series: decisionSeries(q.Event), keys: map[string]*decidedKey{}}
}

// decisionSeries returns the ids of the series that count the decisions on a type of event.
func decisionSeries(e *plan.Event) map[uint32]bool {
	series := map[uint32]bool{}
	for _, t := range e.Targets {
		for i, f := range t.Features {
			if spec.OfDecisions(f) && f.Event == e.Name {
				series[t.Queries[i].Series] = true
			}
		}
	}
	return series
}

func (o outcomes) clone() outcomes {
	o.keys = maps.Clone(o.keys)
	for name, k := range o.keys {
		o.keys[name] = &decidedKey{proto.CloneOf(k.state), k.renewed, k.life, k.diverged}
	}
	return o
}

// keyOf returns "" if a row lacks a key, or if that was deleted after the row.
func (o outcomes) keyOf(t *plan.Target, row *training.Row) string {
	key := t.GrainKey(row.Values)
	if o.Deleted != nil && o.Deleted(key) >= max(1, row.Arrived) || slices.Contains(row.Gone, key) {
		return ""
	}
	return key
}

// find returns the key of a row, or nil. It expires unless the stored events or the backtest's decisions renew it.
func (o outcomes) find(t *plan.Target, row *training.Row) *decidedKey {
	k, life := o.keys[o.keyOf(t, row)], row.Lives[t.Role]
	if k == nil || life > k.life && row.Arrived > k.renewed+t.TtlMicros {
		return nil
	}
	k.life = max(k.life, life)
	return k
}

// withExpiry makes a query report the history that is missing.
func (o outcomes) withExpiry(q *pb.Query) *pb.Query {
	if o.ExpiredBefore == nil {
		return q
	}
	all := o.App.Active.Series
	i := slices.IndexFunc(all, func(s *pb.SeriesSpec) bool { return s.Shape.Id == q.Series })
	return plan.MissingBefore(q, o.ExpiredBefore(all[i]))
}

// correct replaces the features of a row's diverged keys, and reports whether it has any.
func (o outcomes) correct(row *training.Row) (changed bool) {
	if len(o.keys) == 0 {
		return false
	}
	for _, t := range o.Event.Targets {
		k := o.find(t, row)
		if k == nil || !k.diverged {
			continue
		}
		for i, q := range t.Queries {
			if o.series[q.Series] {
				column := t.FirstColumn + i
				row.Values[column], row.Precisions[column] = plan.Evaluate(k.state, o.withExpiry(q), row.Time)
				changed = true
			}
		}
	}
	return changed
}

// count adds the decision on a row to its keys.
func (o *outcomes) count(row *training.Row, decision *appv1.Decision) {
	if len(o.series) == 0 {
		return
	}
	for _, t := range o.Event.Targets {
		own := samplesOf(o.series, t, row, plan.Fact{Decision: decision})
		stored := samplesOf(o.series, t, row, plan.Fact{Decision: row.Judgment.GetDecision()})
		name := o.keyOf(t, row)
		if name == "" || own == nil && stored == nil {
			continue
		}
		k := o.find(t, row)
		if k == nil {
			k = &decidedKey{state: &pb.Entity{Layout: o.App.Layout(t.Name)}, life: row.Lives[t.Role]}
			o.keys[name] = k
			o.bytes += keyBytes
		}
		aggregate.Of(k.state).Apply(own)
		o.bytes += 2 * len(own.GetSamples())
		k.renewed = max(k.renewed, row.Arrived)
		k.diverged = k.diverged || !bytes.Equal(own.GetSamples(), stored.GetSamples())
	}
}
