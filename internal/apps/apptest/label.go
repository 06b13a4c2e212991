package apptest

import (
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
	}
	for _, l := range given {
		verdict := verdictID{l.Key, l.Label.Id, l.Label.Item}
		m.verdicts[verdict] = append(m.verdicts[verdict], l.Label)
		if labelled := m.cases[l.Key]; labelled != nil {
			for _, fact := range eval.MarksOf(m.verdicts[verdict], labelled.decision.GetStopped()) {
				m.mark(labelled, fact)
			}
		}
	}
}

// mark passes a change of a label to the entities that have counted its event.
func (m *memory) mark(r *record, fact plan.Fact) {
	label := fact.Label
	mark := &pb.Mark{Label: label, Arrived: r.arrived, Stopped: fact.Stopped, Retracted: fact.Retracted}
	event := r.event
	if label.Item != 0 {
		index := plan.ShownIndex(r.ranking, label.Item)
		if index < 0 {
			return
		}
		event = plan.Shown(event, index)
	}
	stored := m.app.Read(&pb.Event{Type: event.Type, Json: event.Json, Mark: mark}, m.Now)
	m.Mark(r.owner, r.arrived, stored.Deliveries(0))
}
