package plan

import (
	"slices"

	"github.com/granary-dev/granary/grains/app/spec"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Retraining is what the trainer of a label must do before a version becomes active.
type Retraining struct {
	// Label and Event are those of that version.
	Label *Label
	Event *Event
	// Training also has the models that only the active version has, because they still serve.
	Training *pb.Training
	// Added has the ids of the inputs that some examples may lack.
	Added []uint32
	// Loses says that a model no longer has one of its inputs.
	Loses bool
}

// Retrainings returns what the trainers must do for the version that follows the active one.
func Retrainings(active, next *Version) (all []Retraining) {
	for _, label := range next.Labels {
		before := active.Event(label.Event)
		if before == nil {
			continue
		}
		r := Retraining{Label: label, Event: next.Event(label.Event), Training: Training(next.Spec, label.LabelSpec)}
		serving := active.TrainingOf(label.Id).GetModels()
		for _, id := range ColumnsOf(r.Training.Models) {
			i := before.ColumnByID(id)
			inAllExamples := active.Number == 1 && i >= 0 && before.Columns[i].sampled
			if !inAllExamples && !slices.Contains(ColumnsOf(serving), id) {
				r.Added = append(r.Added, id)
			}
		}
		for _, m := range serving {
			if spec.Find(r.Training.Models, m.Name) == nil {
				r.Training.Models = append(r.Training.Models, m)
			} else if r.Lost(m.Name, m.Columns) != nil {
				r.Loses = true
			}
		}
		if r.Loses || r.Added != nil {
			all = append(all, r)
		}
	}
	return all
}

// Lost returns those of some inputs that a model will not have.
func (r Retraining) Lost(model string, inputs []uint32) (lost []uint32) {
	for _, id := range inputs {
		if !slices.Contains(spec.Find(r.Training.Models, model).GetColumns(), id) {
			lost = append(lost, id)
		}
	}
	return lost
}

// TrainingOf returns the [Training] of the label with an id, or nil if it has no trainer in the version.
func (v *Version) TrainingOf(label uint32) *pb.Training {
	for _, l := range v.Labels {
		if l.Id == label && !l.Fact {
			return Training(v.Spec, l.LabelSpec)
		}
	}
	return nil
}

// ColumnsOf returns the ids of the inputs of some learnt models, each once.
func ColumnsOf(models []*pb.Model) (ids []uint32) {
	for _, m := range models {
		ids = append(ids, m.Columns...)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// HasColumns reports whether the event has a column for each id.
func (e *Event) HasColumns(ids []uint32) bool {
	return !slices.ContainsFunc(ids, func(id uint32) bool { return e.ColumnByID(id) < 0 })
}
