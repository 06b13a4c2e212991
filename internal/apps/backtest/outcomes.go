package backtest

import (
	"bytes"
	"slices"

	"github.com/granary-dev/granary/internal/apps/training"
	"github.com/granary-dev/granary/internal/base/extsort"
	"github.com/granary-dev/granary/internal/kinds/app/aggregate"
	"github.com/granary-dev/granary/internal/kinds/app/eval"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// outcomes computes the features that count earlier decisions from those of the backtest. Until these differ from the
// stored ones for a key, its rows keep their journaled values.
type outcomes struct {
	*Query
	// start is [Query.firstDecided].
	start  int64
	series eval.Series
	// keys has only the keys with a decision that such a feature counts. None is dropped when its windows have passed,
	// because a late event may still read them.
	keys spillMap[decidedKey]
}

type decidedKey struct {
	state *pb.Entity
	// life is renewed by the counted rows, and born as in [training.Row.Lives].
	life     eval.Life
	diverged bool
}

// encode leaves out the layout, which all keys of an entity share.
func (k *decidedKey) encode() extsort.Record {
	series, _ := (&pb.Entity{Series: k.state.Series}).MarshalVT() // it cannot fail
	return append(extsort.Record{}.Int(k.life.TTL).Int(k.life.Born).Int(k.life.Renewed).Bool(k.diverged), series...)
}

func decodeKey(r extsort.Record) (*decidedKey, error) {
	k := &decidedKey{state: &pb.Entity{}}
	k.life = eval.Life{TTL: r.NextInt(), Born: r.NextInt(), Renewed: r.NextInt()}
	k.diverged = r.NextBool()
	return k, k.state.UnmarshalVT(r)
}

func newOutcomes(q Query) *outcomes {
	keys := spillMap[decidedKey]{query: &q, encode: (*decidedKey).encode, decode: decodeKey}
	return &outcomes{Query: &q, start: q.firstDecided(), series: decisionSeries(q.Event), keys: keys}
}

// decisionSeries returns the ids of the series that count the decisions on a type of event.
func decisionSeries(e *plan.Event) eval.Series {
	series := eval.Series{}
	for _, t := range e.Targets {
		for i, f := range t.Features {
			if spec.OfDecisions(f) && f.Event == e.Name {
				series[t.Queries[i].Series] = true
			}
		}
	}
	return series
}

// keyOf returns "" if a row lacks a key, or if that was deleted after the row.
func (o *outcomes) keyOf(t *plan.Target, row *training.Row) string {
	key := t.GrainKey(row.Values)
	if o.Deleted != nil && o.Deleted(key) >= max(1, row.Arrived) || slices.Contains(row.Gone, key) {
		return ""
	}
	return key
}

// find returns the key of a row, or nil. It expires unless the stored events or the backtest's decisions renew it.
func (o *outcomes) find(t *plan.Target, row *training.Row) *decidedKey {
	k, born := o.keys.get(o.keyOf(t, row)), row.Lives[t.Role]
	if k == nil || born > k.life.Born && k.life.Expired(row.Arrived) {
		return nil
	}
	k.life.Born = max(k.life.Born, born)
	k.state.Layout = o.App.Layout(t.GrainName())
	return k
}

func (o *outcomes) seriesOf(q *pb.Query) *pb.SeriesSpec {
	all := o.App.Active.Series
	return all[slices.IndexFunc(all, func(s *pb.SeriesSpec) bool { return s.Shape.Id == q.Series })]
}

// withExpiry makes a query report the history that is missing.
func (o *outcomes) withExpiry(q *pb.Query) *pb.Query {
	if o.ExpiredBefore == nil {
		return q
	}
	before := o.ExpiredBefore(o.seriesOf(q))
	if before == q.IncompleteBefore && q.SkippedBefore == 0 {
		return q
	}
	return plan.MissingBefore(q, before)
}

// correct replaces the features of a row's diverged keys.
func (o *outcomes) correct(row *training.Row, lists *plan.Lists) {
	if o.keys.empty() {
		return
	}
	keys, diverged := make([]string, len(o.Event.Targets)), false
	for i, t := range o.Event.Targets {
		k := o.find(t, row)
		if k != nil && k.diverged {
			keys[i], diverged = o.keyOf(t, row), true
		}
	}
	if diverged {
		row.Assemble(o.Event, keys, outcomeStore{o, row}, lists)
	}
}

// outcomeStore is the [eval.Store] of one row.
type outcomeStore struct {
	*outcomes
	row *training.Row
}

func (s outcomeStore) Read(t *plan.Target, key string, features eval.Row) {
	for i, q := range t.QueriesFor(!s.row.IsLive(s.row.Time)) {
		if s.series[q.Series] {
			features.Values[i], features.Precisions[i] = eval.Feature(s.keys.get(key).state, s.withExpiry(q), s.row.Time)
		}
	}
}

// count adds the decision on a row to its keys. Before the start, the stored decision stands.
func (o *outcomes) count(row *training.Row, decision *appv1.Decision) {
	if len(o.series) == 0 {
		return
	}
	actual := row.Judgment.GetDecision()
	if row.Time < o.start && actual != nil {
		decision = actual
	}
	for _, t := range o.Event.Targets {
		own, _ := o.series.Samples(t, row.Values, plan.Fact{Decision: decision}, row.Time)
		stored, _ := o.series.Samples(t, row.Values, plan.Fact{Decision: actual}, row.Time)
		name := o.keyOf(t, row)
		if name == "" || own == nil && stored == nil {
			continue
		}
		k := o.find(t, row)
		if k == nil {
			k = &decidedKey{state: &pb.Entity{Layout: o.App.Layout(t.GrainName())},
				life: eval.Life{TTL: t.TtlMicros, Born: row.Lives[t.Role]}}
		}
		aggregate.Of(k.state).Apply(own)
		o.keys.put(name, k, len(own.GetSamples()))
		k.life.Renew(row.Arrived)
		k.diverged = k.diverged || !bytes.Equal(own.GetSamples(), stored.GetSamples())
	}
}
