package backtest

import (
	"slices"
	"sort"

	"github.com/granary-dev/granary/internal/apps/training"
	"github.com/granary-dev/granary/internal/kinds/app/aggregate"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// closedLoop decides as if every decision from [Query.From] on were obeyed: a stopped event gets no label. The features
// of labels then depend on earlier decisions, so it computes them row by row, from entities that it keeps in memory.
// The other features are those of the open loop, because they count stopped events too.
type closedLoop struct {
	// own is nil until From. Up to then, the open loop trains for both.
	open, own *run
	// targets have features of labels, and series has the ids that those read.
	targets  []*plan.Target
	series   map[uint32]bool
	entities map[string]*entity
	// pending has the labels that are not known yet, in order of time.
	pending []mark
}

type entity struct {
	pb.Entity
	lastEvent int64
}

// mark is a label on its way to an entity. If the key expires meanwhile, it reaches only the discarded state.
type mark struct {
	time   int64
	entity *entity
	update *pb.Update
}

func newClosedLoop(open *run) *closedLoop {
	l := &closedLoop{open: open, series: map[uint32]bool{}, entities: map[string]*entity{}}
	for _, t := range open.Event.Targets {
		for _, q := range t.Queries {
			if q.Labels {
				l.series[q.Series] = true
			}
		}
		if slices.ContainsFunc(t.Queries, (*pb.Query).GetLabels) {
			l.targets = append(l.targets, t)
		}
	}
	return l
}

// decide takes each row before the open loop does. It returns nil before From.
func (l *closedLoop) decide(row *training.Row) *appv1.Decision {
	l.deliver(row.Time)
	if row.Time < l.open.From {
		l.count(row)
		return nil
	}
	if l.own == nil {
		l.own = l.open.fork()
	}
	row = l.withOwnFeatures(row)
	decision := l.own.decide(row, false)
	if decision.Stopped {
		row.Changes = nil
	} else {
		l.count(row)
	}
	l.own.learn(row, decision, decision)
	return decision
}

func (l *closedLoop) deliver(until int64) {
	for len(l.pending) > 0 && l.pending[0].time <= until {
		m := l.pending[0]
		l.pending = l.pending[1:]
		aggregate.Of(&m.entity.Entity).Apply(m.update)
	}
}

// reach returns the entity of a row, or nil if the row lacks the key. It renews the key's time to live.
func (l *closedLoop) reach(t *plan.Target, row *training.Row) *entity {
	key := t.GrainKey(row.Values)
	if key == "" {
		return nil
	}
	e := l.entities[key]
	if e == nil || t.TtlMicros != 0 && row.Time > e.lastEvent+t.TtlMicros {
		e = &entity{Entity: pb.Entity{Layout: l.open.App.Layout(t.Name)}}
		l.entities[key] = e
	}
	e.lastEvent = row.Time
	return e
}

func (l *closedLoop) withOwnFeatures(open *training.Row) *training.Row {
	row := *open
	row.Values, row.Precisions = slices.Clone(open.Values), slices.Clone(open.Precisions)
	for _, t := range l.targets {
		e := l.reach(t, open)
		for i, q := range t.Queries {
			if e != nil && q.Labels {
				column := t.FirstColumn + i
				row.Values[column], row.Precisions[column] = plan.EvaluateFor(&e.Entity, q, row.Time, row.Arrived)
			}
		}
	}
	l.open.Event.DeriveWith(row.Values, row.Precisions, l.open.Lists.Fresh())
	return &row
}

// count adds an event that took place to its entities, and schedules its labels.
func (l *closedLoop) count(row *training.Row) {
	for _, t := range l.targets {
		e := l.reach(t, row)
		if e == nil {
			continue
		}
		aggregate.Of(&e.Entity).Apply(samplesOf(l.series, t, row, plan.Fact{}))
		was := map[uint32]bool{}
		for _, label := range row.Changes {
			if label.Value != was[label.Id] {
				i := sort.Search(len(l.pending), func(i int) bool { return l.pending[i].time > label.Time })
				update := samplesOf(l.series, t, row, plan.Fact{Label: label})
				l.pending = slices.Insert(l.pending, i, mark{label.Time, e, update})
			}
			was[label.Id] = label.Value
		}
	}
}

// samplesOf returns what some series take from a fact about a row, or nil.
func samplesOf(wanted map[uint32]bool, t *plan.Target, row *training.Row, fact plan.Fact) *pb.Update {
	var all, needed aggregate.Builder
	t.Sample(&all, row.Values, fact, row.Time, 0)
	aggregate.Samples(all.Update, func(series uint32, s aggregate.Sample) {
		if wanted[series] {
			needed.Add(series, s)
		}
	})
	return needed.Update
}
