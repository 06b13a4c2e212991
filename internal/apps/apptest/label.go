package apptest

import (
	"math"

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
			m.adjust(r, nil, labels)
		}
	}
	for _, l := range given {
		l.Label.Origin = plan.OriginOf(r.event.Json)
		verdict := verdictID{l.Key, l.Label.Id, l.Label.Item}
		m.verdicts[verdict] = append(m.verdicts[verdict], l.Label)
		if labelled := m.cases[l.Key]; labelled != nil {
			for _, fact := range eval.MarksOf(m.verdicts[verdict], labelled.decision.GetStopped()) {
				m.mark(labelled, fact)
			}
			labels := m.verdicts[verdict]
			m.adjust(labelled, labels[:len(labels)-1], labels)
		}
	}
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

// adjust passes on how the values of one label differ from its earlier ones.
func (m *memory) adjust(r *record, earlier, labels []*pb.Label) {
	changes := eval.Difference(eval.Adjustments(earlier), eval.Adjustments(labels))
	if len(changes) == 0 || !m.app.Active.Label(labels[0].Name).Adjusts {
		return
	}
	mark := &pb.Mark{Arrived: r.arrived, Judgment: &pb.Judgment{Decision: r.decision, Values: r.values},
		Adjustments: &pb.Adjustments{Label: labels[0].Id, Through: math.MaxInt64, Changes: changes}}
	stored := m.app.Read(plan.Marked(r.event, mark), m.Now)
	m.Mark(r.owner, r.arrived, stored.Deliveries(0))
}
