package retrain

import (
	"context"
	"slices"
	"time"

	"github.com/granary-dev/granary/internal/apps/capability"
	"github.com/granary-dev/granary/internal/apps/registry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// loadPause without unordered history shows that its import has ended.
const loadPause = 2 * time.Second

// knownApp says whether an app has a learnt model at a revision.
type knownApp struct {
	revision uint64
	learns   bool
}

// Workers lists a worker for each app that has a learnt model. It reads an app only when that has changed.
func (s *Service) Workers(ctx context.Context) (map[string]func(context.Context) error, error) {
	if !capability.Retraining.ActiveIn(s.Grains.Catalog) {
		return nil, nil
	}
	index, err := s.Apps.Index(ctx)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	before := s.known
	s.mu.Unlock()
	known, workers := map[string]knownApp{}, map[string]func(context.Context) error{}
	for _, listing := range index {
		k := before[listing.Name]
		if k.revision < listing.Revision && !listing.Deleting {
			if a, err := s.Apps.Load(ctx, listing.Name); err == nil {
				k = knownApp{a.State.Revision, len(registry.LearntModels(a.Active.Spec)) > 0}
			}
		}
		known[listing.Name] = k
		if k.learns && !listing.Deleting {
			workers["retraining of "+listing.Name] = func(ctx context.Context) error { return s.Update(ctx, listing.Name) }
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.known = known
	return workers, nil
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
