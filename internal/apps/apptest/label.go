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
			m.mark(r, nil, m.verdicts[verdictID{key, l.Label, l.Item}])
		}
	}
	for _, l := range given {
		verdict := verdictID{l.Key, l.Label.Id, l.Label.Item}
		if earlier := m.verdicts[verdict]; plan.Replaces(l.Label, earlier) {
			m.verdicts[verdict] = l.Label
			m.mark(m.cases[l.Key], earlier, l.Label)
		}
	}
}

// mark passes a change of a label to the entities that have counted its event. Each argument may be nil.
func (m *memory) mark(r *record, earlier, label *pb.Label) {
	if r == nil || label == nil {
		return
	}
	fact, ok := eval.Mark(eval.ValueOf(earlier), label, r.decision.GetStopped())
	if !ok {
		return
	}
	mark := &pb.Mark{Label: label, Arrived: r.arrived, Stopped: fact.Stopped}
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
