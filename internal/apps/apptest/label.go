package apptest

import (
	"cmp"
	"math"
	"slices"

	"github.com/granary-dev/granary/internal/kinds/app/eval"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

type verdictID struct {
	caseKey string
	label   uint32
	item    uint64
}

// joinLabels lets events and their labels meet in either order, as their cases do.
func (m *memory) joinLabels(r *record, stored *plan.Stored) {
	id, expected, given := stored.Labels(0)
	key := plan.CaseKey(m.app.Active.Spec.App, r.event.Type, id)
	if id != "" && m.cases[key] == nil {
		m.cases[key] = r
		for _, l := range expected {
			labels := m.verdicts[verdictID{key, l.Label, l.Item}]
			for _, fact := range eval.Marks(eval.Timeline(labels), r.decision.GetStopped()) {
				m.mark(r, fact)
			}
		}
		m.adjust(key)
		m.point(key, key)
	}
	for _, l := range given {
		l.Label.Origin = plan.OriginOf(r.event.Json)
		switch {
		case !plan.IsClaim(l.Label):
			m.given[l.Key] = append(m.given[l.Key], l.Label)
			m.addLabel(m.caseOf(l.Key), l.Label)
		case m.names[l.Key] == "":
			m.point(l.Key, plan.SubjectOf(l))
		}
	}
}

// caseOf returns the key of the case that gets the labels of an id or alias.
func (m *memory) caseOf(key string) string { return cmp.Or(m.names[key], key) }

// point makes an id or alias stand for a case, and moves its labels there.
func (m *memory) point(key, to string) {
	from := m.caseOf(key)
	m.names[key] = to
	if from == to {
		return
	}
	for _, l := range m.given[key] {
		id := verdictID{from, l.Id, l.Item}
		m.setLabels(id, slices.DeleteFunc(slices.Clone(m.verdicts[id]), func(other *pb.Label) bool { return other == l }))
		m.addLabel(to, l)
	}
}

func (m *memory) addLabel(key string, l *pb.Label) {
	id := verdictID{key, l.Id, l.Item}
	m.setLabels(id, append(m.verdicts[id], l))
}

// setLabels replaces the values of one label, and passes on the difference.
func (m *memory) setLabels(id verdictID, labels []*pb.Label) {
	earlier, r := m.verdicts[id], m.cases[id.caseKey]
	m.verdicts[id] = labels
	if r == nil {
		return
	}
	marks := func(labels []*pb.Label) []plan.Fact {
		return eval.Marks(eval.Timeline(labels), r.decision.GetStopped())
	}
	for _, fact := range eval.Revise(marks(earlier), marks(labels)) {
		m.mark(r, fact)
	}
	m.adjust(id.caseKey)
}

// mark passes a change of a label to the entities that have counted its event.
func (m *memory) mark(r *record, fact plan.Fact) {
	label := fact.Label
	mark := &pb.Mark{Label: label, Arrived: r.arrived, Stopped: fact.Stopped, Dated: true, Retracted: fact.Retracted}
	event := r.event
	if label.Item != 0 {
		index := plan.ShownIndex(r.ranking, label.Item)
		if index < 0 {
			return
		}
		event = plan.Shown(event, index)
	}
	stored := m.app.Read(plan.Marked(event, mark), m.Now)
	m.Mark(r.owner, r.arrived, stored.Deliveries(0))
}

// adjustmentID names one of the two sums of adjustments that a label has.
type adjustmentID struct {
	label uint32
	void  bool
}

// adjust passes on what the labels of a case have changed since the last call.
func (m *memory) adjust(caseKey string) {
	r := m.cases[caseKey]
	for _, l := range m.app.Active.Event(r.event.Type).Labels {
		if l.Adjusts {
			own, unless := m.verdicts[verdictID{caseKey, l.Id, 0}], m.verdicts[verdictID{caseKey, l.UnlessID, 0}]
			m.sendDifference(r, adjustmentID{label: l.Id}, eval.Adjustments(own))
			m.sendDifference(r, adjustmentID{label: l.Id, void: true}, eval.Voids(own, unless))
		}
	}
}

func (m *memory) sendDifference(r *record, id adjustmentID, wanted []*pb.Adjustment) {
	changes := eval.Difference(r.adjusted[id], wanted)
	if len(changes) == 0 {
		return
	}
	if r.adjusted == nil {
		r.adjusted = map[adjustmentID][]*pb.Adjustment{}
	}
	r.adjusted[id] = wanted
	mark := &pb.Mark{Arrived: r.arrived, Judgment: &pb.Judgment{Decision: r.decision, Values: r.values},
		Adjustments: &pb.Adjustments{Label: id.label, Void: id.void, Through: math.MaxInt64, Changes: changes}}
	stored := m.app.Read(plan.Marked(r.event, mark), m.Now)
	m.Mark(r.owner, r.arrived, stored.Deliveries(0))
}
