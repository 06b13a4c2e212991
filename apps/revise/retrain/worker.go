package retrain

import (
	"context"
	"slices"
	"time"

	"github.com/granary-dev/granary/apps/registry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// loadPause without unordered history shows that its import has ended.
const loadPause = 2 * time.Second

// Workers lists a worker for each app that has a learnt model. It reads an app only when that has changed.
func (s *Service) Workers(ctx context.Context) (map[string]func(context.Context) error, error) {
	learns := func(a *registry.App) bool { return len(registry.LearntModels(a.Active.Spec)) > 0 }
	names, err := s.learning.Update(ctx, s.Apps, learns)
	workers := map[string]func(context.Context) error{}
	for _, name := range names {
		workers["retraining of "+name] = func(ctx context.Context) error { return s.Update(ctx, name) }
	}
	return workers, err
}

// Update computes the inputs of an app's outdated examples, such as those of late labels from before an edit. An outage
// is no error while no work is known.
func (s *Service) Update(ctx context.Context, name string) error {
	a, err := s.Apps.Load(ctx, name)
	if err != nil {
		return nil
	}
	start := s.Grains.Clock.Now()
	for _, label := range a.Active.Labels {
		if !slices.ContainsFunc(a.Active.Spec.Models, func(m *appv1.ModelSpec) bool { return m.Label == label.Name }) {
			continue
		}
		f := fill{Service: s, app: a, version: a.Active, label: label}
		res, err := f.find(ctx, 0, loadPause)
		// The backfill supplies the inputs of a pending version.
		if err != nil || len(res.Examples) == 0 || res.InputsVersion > a.Active.Number {
			continue
		}
		err = f.supply(ctx, res.Examples, &pb.Supply{})
		if err != nil {
			return err
		}
	}
	s.rest(ctx, start)
	return nil
}
