package backtest

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// outcomes makes the features of earlier decisions count those of the backtest. It changes a value only by the
// decisions that differ from the stored ones, and that the row could have seen.
type outcomes struct {
	*Query
	// start is [Query.firstDecided].
	start  int64
	series eval.Series
	// keys has only the keys with a decision that such a feature counts. None is dropped when its windows have passed,
	// because a late event may still read them.
	keys spillMap[decidedKey]
	// unaffected has the derived values that depend on none of the series. They keep the lists that their decisions saw.
	unaffected []int
	// unsupplied says that the rows' features count only journaled values, as those of [training.Query.Rows] do.
	unsupplied bool
	// layouts is by grain name.
	layouts map[string]*pb.Layout
}

func newOutcomes(q Query) *outcomes {
	keys := spillMap[decidedKey]{query: &q, encode: (*decidedKey).encode, decode: decodeKey}
	o := &outcomes{Query: &q, start: q.firstDecided(), series: decisionSeries(q.Event), keys: keys,
		layouts: map[string]*pb.Layout{}}
	for _, t := range q.Event.Targets {
		o.layouts[t.GrainName()] = keepingOldSamples(q.App.Layout(t.GrainName()))
	}
	for i := range q.Event.Columns {
		if q.Event.IsDerived(i) && !dependsOnDecisions(q.Event, i) {
			o.unaffected = append(o.unaffected, i)
		}
	}
	return o
}

// keepingOldSamples returns a layout in which a very late event still finds the samples of its windows.
func keepingOldSamples(layout *pb.Layout) *pb.Layout {
	layout = proto.CloneOf(layout)
	for _, shape := range layout.Shapes {
		shape.Windows = append(shape.Windows, spec.MaxWindow.Microseconds())
	}
	return layout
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

// dependsOnDecisions reports whether a column reads one of the [decisionSeries], also through its inputs.
func dependsOnDecisions(e *plan.Event, column int) bool {
	series, counting := decisionSeries(e), map[int]bool{}
	for _, t := range e.Targets {
		for i, query := range t.Queries {
			counting[t.FirstColumn+i] = series[query.Series]
		}
	}
	return e.DependsOn(column, func(input int) bool { return counting[input] })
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
	if born > k.life.Born {
		k.life.Born = born
		k.expireStored()
	}
	k.setLayout(o.layouts[t.GrainName()])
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
	before := max(o.ExpiredBefore(o.seriesOf(q)), q.IncompleteBefore)
	if before == q.IncompleteBefore && q.SkippedBefore == 0 {
		return q
	}
	return plan.MissingBefore(q, before)
}

// correct changes the features of a row's diverged keys, and returns the row's fact as it was stored. It derives the
// values of those features again in any case, so that all versions do so with the same lists.
func (o *outcomes) correct(row *training.Row, lists *plan.Lists) (stored plan.Fact) {
	if len(o.series) == 0 {
		return stored
	}
	stored = factOf(o.Event, row, row.Judgment.GetDecision())
	if o.unsupplied {
		stored = row.Fact()
	}
	keys := make([]string, len(o.Event.Targets))
	for i, t := range o.Event.Targets {
		k := o.find(t, row)
		if k != nil && k.diverged {
			keys[i] = o.keyOf(t, row)
		}
	}
	row.Assemble(o.Event, keys, outcomeStore{o, row}, lists, o.unaffected...)
	return stored
}

// outcomeStore is the [eval.Store] of one row.
type outcomeStore struct {
	*outcomes
	row *training.Row
}

func (s outcomeStore) Read(t *plan.Target, key string, features eval.Row) {
	k, row := s.keys.get(key), s.row
	v, now, arrived := &k.past, row.Time, row.Arrived
	if row.IsLive(row.Time) {
		v, now, arrived = &k.live, row.Arrived, eval.Live
	}
	v.advance(now)
	for i, q := range t.QueriesFor(v == &k.past) {
		if !s.series[q.Series] {
			continue
		}
		// The view has only the decided events, so the row says where other events have reset the window.
		within := func(e *pb.Entity) *pb.Entity {
			return aggregate.WithPeriod(e, q, row.Periods[t.FirstColumn+i], row.Time)
		}
		own, precision := plan.EvaluateFor(within(&v.own), s.withExpiry(q), row.Time, arrived)
		stored, _ := aggregate.EvaluateFor(within(&v.stored), q, row.Time, arrived)
		features.Values[i] = rebase(q.Aggregate, features.Values[i], stored, own)
		features.Precisions[i] = max(features.Precisions[i], precision)
	}
}

// count adds the decision on a row to its keys. Before the start, the stored decision stands.
func (o *outcomes) count(row *training.Row, decision *appv1.Decision, stored plan.Fact) {
	if len(o.series) == 0 {
		return
	}
	own := stored
	if row.Time >= o.start || row.Judgment == nil {
		own = factOf(o.Event, row, decision)
	}
	for _, t := range o.Event.Targets {
		c, name := o.changeOf(t, row, own, stored), o.keyOf(t, row)
		if name == "" || c.own == "" && c.stored == "" {
			continue
		}
		k := o.find(t, row)
		if k == nil {
			k = &decidedKey{life: eval.Life{TTL: t.TtlMicros, Born: row.Lives[t.Role]}}
			k.setLayout(o.layouts[t.GrainName()])
		}
		k.live.add(c, row.Arrived, row.Time)
		k.past.add(c, row.Time, row.Time)
		labelBytes := o.schedule(k, t, row, own, stored)
		o.keys.put(name, k, c.size()+labelBytes)
		k.life.Renew(row.Arrived)
		k.diverged = k.diverged || c.own != c.stored
	}
}

func (o *outcomes) changeOf(t *plan.Target, row *training.Row, own, stored plan.Fact) change {
	samples := func(fact plan.Fact) string {
		update, _ := o.series.Samples(t, row.Values, fact, row.Time)
		return string(update.GetSamples())
	}
	return change{time: row.Time, own: samples(own), stored: samples(stored)}
}

// factOf returns the fact of a row with a decision of the backtest.
func factOf(e *plan.Event, row *training.Row, decision *appv1.Decision) plan.Fact {
	return plan.FactOf(nil, decision, e.Supply(e.Aggregated, nil, row.Values, row.Precisions))
}

// schedule gives a key the adjustments of a row, and returns their size.
func (o *outcomes) schedule(k *decidedKey, t *plan.Target, row *training.Row, own, stored plan.Fact) (size int) {
	for _, fact := range eval.Facts(o.Event, nil, false, row.Received) {
		cause, adjustments := fact.Cause, fact.Effect.Adjustments
		if adjustments == nil { // no series of decisions takes marks
			continue
		}
		own.Adjustments, stored.Adjustments = adjustments, adjustments
		c := o.changeOf(t, row, own, stored)
		c.time = max(row.Time, adjustments.Changes[0].Time)
		k.live.add(c, max(row.Arrived, plan.KnownAt(cause)+1), row.Time)
		if cause.Untimed { // a read compares its arrival with that of the row
			c.time = row.Time
		}
		k.past.add(c, c.time, row.Time)
		size += c.size()
	}
	return size
}
