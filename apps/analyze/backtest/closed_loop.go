package backtest

import (
	"slices"
	"sort"

	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// closedLoop decides as if every decision from [Query.From] on were obeyed: a stopped event gets no label. It keeps the
// series that then depend on earlier decisions in memory: those of labels, of decisions, and of keys that expire, which
// labels renew. The other features are those of the open loop, because they count stopped events too.
type closedLoop struct {
	// own is nil until From. Up to then, the open loop trains for both.
	open, own *run
	series    eval.Series
	entities  *eval.Memory
	// pending has the marks that have not arrived yet, in order.
	pending []mark
}

// mark has the arguments of [eval.Memory.Mark], and the journal time at which it is due.
type mark struct {
	due, arrived int64
	owner        string
	deliveries   []*pb.Delivery
}

func newClosedLoop(open *run) *closedLoop {
	l := &closedLoop{open: open, series: decisionSeries(open.Event), entities: eval.NewMemory(open.App)}
	isLine := func(event string) bool { return spec.Find(open.App.Active.Spec.Events, event).GetEach() != "" }
	for _, t := range open.Event.Targets {
		for i, q := range t.Queries {
			if isLine(t.Features[i].Event) || isLine(t.Features[i].Since) { // only the open loop gets lines
				continue
			}
			if q.Labels || q.Adjusted || t.TtlMicros != 0 || l.series[q.Series] {
				l.series.Add(q)
			}
		}
	}
	return l
}

// decide takes each row from From on, before the open loop does.
func (l *closedLoop) decide(open *training.Row) (*appv1.Decision, plan.Row) {
	if l.own == nil {
		l.own = l.open.fork()
	}
	l.advance(open.Arrived)
	event, lists, row := l.open.Event, l.open.Lists.Fresh(), *open
	row.Row = open.Clone()
	row.Assemble(event, event.AppendGrainKeys(nil, row.Values), l.entities.At(row.Time, l.series), lists)
	decision := l.own.decide(&row, lists, false)
	if decision.Stopped {
		row.Changes, row.Received = nil, nil
	}
	l.count(&row, decision)
	l.own.learn(&row, decision, decision)
	return decision, row.Values
}

// advance delivers the marks up to a journal time.
func (l *closedLoop) advance(now int64) {
	for len(l.pending) > 0 && l.pending[0].due <= now {
		m := l.pending[0]
		l.pending = l.pending[1:]
		l.entities.Now = m.due
		l.entities.Mark(m.owner, m.arrived, m.deliveries)
	}
	l.entities.Now = now
}

// count adds a decided event to its entities, and schedules its labels.
func (l *closedLoop) count(row *training.Row, decision *appv1.Decision) {
	l.advance(row.Arrived)
	l.entities.Update(row.Owner, nil)
	event := factOf(l.open.Event, row, decision)
	for _, d := range l.deliveries(row, event) {
		l.entities.Update(d.Key, d.Update)
	}
	judgment := &pb.Judgment{Decision: decision, Values: event.Values}
	for _, fact := range eval.Facts(l.open.Event, judgment, false, row.Received) {
		l.schedule(row, fact.Effect, fact.Cause)
	}
}

func (l *closedLoop) schedule(row *training.Row, fact plan.Fact, cause *pb.Label) {
	m := mark{max(row.Arrived, plan.KnownAt(cause)), row.Arrived, row.Owner, l.deliveries(row, fact)}
	i := sort.Search(len(l.pending), func(i int) bool { return l.pending[i].due > m.due })
	l.pending = slices.Insert(l.pending, i, m)
}

func (l *closedLoop) deliveries(row *training.Row, fact plan.Fact) (all []*pb.Delivery) {
	for _, t := range l.open.Event.Targets {
		key := t.GrainKey(row.Values)
		update, reaches := l.series.Samples(t, row.Values, fact, row.Time)
		if key != "" && (update != nil || reaches && t.TtlMicros != 0) {
			all = append(all, &pb.Delivery{Key: key, Update: update})
		}
	}
	return all
}
