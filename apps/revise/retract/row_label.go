package retract

import (
	"context"
	"slices"

	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// addRowLabels completes a search for the events of a label with the labels that imported rows hold.
func (s *Service) addRowLabels(ctx context.Context, f *idSearch, ids []string) error {
	if !f.event.Implicit || len(f.event.Gives) == 0 {
		return nil
	}
	label := f.event.Gives[0].Label
	labelled := f.app.Event(label.Event)
	if labelled == nil || labelled.Decider == nil {
		return nil
	}
	rows, err := s.findByID(ctx, f.app, labelled, ids, "")
	if err != nil {
		return err
	}
	for id, events := range rows.found {
		for _, row := range events {
			i := slices.IndexFunc(row.RowLabels, func(l *pb.RowLabel) bool { return l.Name == label.Name })
			if i < 0 {
				continue
			}
			e := *row
			e.RecordID, e.rowLabel = row.RowLabelID(i), row.RowLabels[i]
			f.found[id] = append(f.found[id], &e)
			f.seen[e.RecordID] = &e
		}
	}
	return nil
}

// rowLabelMessage names the label by its journaled id, and by those of its later definitions.
func (r *retractor) rowLabelMessage(e *ownedEvent) *pb.RetractEvent {
	m := &pb.RetractEvent{Seq: e.Seq, Arrived: e.Arrived, Type: e.Type, Time: e.Time,
		Applied: r.app.Newest().Applied, Decision: e.Decision, FalseLabels: []uint32{e.rowLabel.Id}}
	ids := []uint32{e.rowLabel.Id}
	for _, a := range r.versions() {
		if l := a.Active.Label(e.rowLabel.Name); l != nil && !slices.Contains(ids, l.Id) {
			ids = append(ids, l.Id)
		}
	}
	key := plan.CaseKey(r.name, e.Type, e.CaseID)
	for _, id := range ids {
		m.Labels = append(m.Labels, &pb.Labelling{Key: key, Label: plan.LabelOfRow(e.rowLabel, id, e.Arrived)})
	}
	return m
}

// rowLabelIDs returns the ids of the labels that are retracted together with an event.
func (e *ownedEvent) rowLabelIDs() (ids []entities.RecordID) {
	if e.rowLabel != nil {
		return nil
	}
	for i := range e.RowLabels {
		ids = append(ids, e.RowLabelID(i))
	}
	return ids
}
