// Package rollout keeps the recent trainings of a label's models, and chooses those that score events.
//
// One file of wrong labels causes several trainings, of which each may resemble the previous one. A training is
// therefore compared with a baseline from at least a day before.
//
// Invariant: while a training is held, only an operator changes the baseline.
package rollout

import (
	"slices"
	"time"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// This file changes a trainer's state, so a change of its logic needs a new version of that kind.

// labelPause without a label ends the first import of labels.
const labelPause = 10 * time.Second

// FewLabels is the number of true labels below which their retraction leaves a model on.
const FewLabels = 10

// Start makes a trainer assess its trainings from now on.
func Start(s *pb.Trainer) {
	if s.Rollout == nil {
		s.Rollout = &pb.Rollout{}
	}
}

// NoteLabel records the arrival of a label.
func NoteLabel(r *pb.Rollout, now time.Time, imported bool) {
	r.Paused = r.Paused || now.UnixMicro()-r.LabelTime >= labelPause.Microseconds()
	r.LabelTime, r.Importing = now.UnixMicro(), imported
}

// Apply stores the result of [Assess], and returns the live models.
func Apply(r *pb.Rollout, a *pb.Assessment) (live []*pb.KeptModel) {
	r.Kept = slices.DeleteFunc(slices.Concat(r.Kept, a.Adopted, r.Candidates), func(m *pb.KeptModel) bool {
		return Training(spec.Find(a.Histories, m.Name), m.Training) == nil
	})
	r.Histories, r.Fallbacks, r.Candidates, r.Paused = a.Histories, a.Fallbacks, nil, false
	for _, h := range r.Histories {
		if h.Live != 0 {
			live = append(live, Model(r.Kept, h.Name, h.Live))
		}
	}
	return live
}

// Fallbacks returns the models for the versions of the app that cannot use the live ones. The rollout may be nil.
func Fallbacks(r *pb.Rollout) (models []*pb.KeptModel) {
	for _, m := range r.GetFallbacks() {
		models = append(models, Model(r.Kept, m.Name, m.Training))
	}
	return models
}

// Training returns a kept training, or nil. The history may be nil.
func Training(h *appv1.ModelHistory, number uint32) *appv1.ModelTraining {
	for _, t := range h.GetTrainings() {
		if t.Number == number {
			return t
		}
	}
	return nil
}

// Newest returns the last training of a history.
func Newest(h *appv1.ModelHistory) *appv1.ModelTraining { return h.Trainings[len(h.Trainings)-1] }

// Model returns the trees of a training, or nil.
func Model(kept []*pb.KeptModel, name string, number uint32) *pb.KeptModel {
	for _, m := range kept {
		if m.Name == name && m.Training == number {
			return m
		}
	}
	return nil
}
