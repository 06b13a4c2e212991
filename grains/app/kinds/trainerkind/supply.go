package trainerkind

import (
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/kinds/orderkind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/compute/learn"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// hasInputs keeps an example out of the trainings until it has the inputs that an edit has added. A late label brings
// such an example long after the edit, and the model would otherwise take the missing input for a sign of fraud.
func hasInputs(s *pb.Trainer, e *fraudv1.Example) bool {
	stamp := plan.StampOf(e.Features)
	return stamp.Version >= s.InputsVersion && (!stamp.Partial || len(s.Replacements) == 0)
}

// OutdatedExamples returns the ids and times of the examples that need a Supply.
func OutdatedExamples(s *pb.Trainer, req *pb.OutdatedRequest) (outdated []*fraudv1.Example) {
	version := max(s.InputsVersion, req.InputsVersion)
	if s.Sample == nil || version == 0 && req.Order.GetRevision() == 0 {
		return nil
	}
	for _, e := range slices.Concat(s.Sample.Charges, s.Sample.Frauds, s.Sample.Retained, s.Sample.Stops) {
		stamp := plan.StampOf(e.Features)
		if stamp.Version < version ||
			stamp.Revision < req.Order.GetRevision() && orderkind.MissedEvents(req.Order, e.AtMicros) {
			outdated = append(outdated, &fraudv1.Example{Id: e.Id, AtMicros: e.AtMicros})
		}
	}
	return outdated
}

func supply(t *grains.Turn, s *pb.Trainer, e *pb.Supply) error {
	if s.Training == nil { // the app was deleted, and the event must not create the grain again
		return grains.Reject("the trainer is not configured")
	}
	weighYoung(s)
	for _, supplied := range e.Examples {
		for _, stored := range learn.Stored(s.Sample, supplied) {
			reloaded := plan.StampOf(supplied.Features).Revision > plan.StampOf(stored.Features).Revision
			s.Rollout.Importing = s.Rollout.Importing || reloaded
			stored.Features = plan.Merged(stored.Features, supplied.Features, e.Columns)
		}
	}
	if e.InputsVersion > s.InputsVersion {
		s.InputsVersion, s.Replacements = e.InputsVersion, e.Replacements
	}
	if e.Training != nil {
		setTraining(s, e.Training)
	}
	if !e.Last {
		return nil
	}
	if events := s.Sample.Charges; len(events) > 0 { // older history may have come last, and a few may be misdated
		s.Sample.ClockMicros = max(s.Sample.ClockMicros, events[len(events)*99/100].AtMicros)
	}
	Learner(t.Key(), s).Retrain(t, s.Sample)
	return nil
}
