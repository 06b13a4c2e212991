package erase

import (
	"context"

	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
)

// dependentsOf returns the keys of other entities that contain an owner's grain key. It lists them instead of reading
// the owner's history, which may have expired, and is gone when a failed deletion is repeated.
func (s *survey) dependentsOf(ctx context.Context, entity *plan.Entity, key string) (all []string, _ error) {
	for _, d := range s.app.Dependents(s.app.State, entity, key) {
		if len(entity.Roles) < 2 && len(plan.GenerationsOf(s.app.State, d.Entity.GrainName())) == 1 {
			s.cleared = appendNew(s.cleared, d.Entity.Name)
		}
		keys, err := s.findDependents(ctx, d)
		if err != nil {
			return nil, err
		}
		if len(keys) > 0 {
			s.response.Dependents = appendNew(s.response.Dependents, d.Entity.Name)
		}
		all = append(all, keys...)
	}
	return all, nil
}

// findDependents returns the matching grain keys. Unless the key is a person's, one that stores events is an obstacle,
// because those also belong to the rest of its key.
func (s *survey) findDependents(ctx context.Context, d plan.KeyPattern) (keys []string, _ error) {
	matches, err := s.listKeys(ctx, app.EntityKind, d.Prefix(), d.Matches)
	if err != nil {
		return nil, err
	}
	for _, key := range matches {
		stores, err := s.storesEvents(ctx, key)
		if err != nil {
			return nil, err
		}
		if stores && !s.isPerson {
			s.addObstacle(app.EntityGrain(key) + " has the key in its name and stores events; if the key is a person, " +
				"add --with-owners, and otherwise use granary grain delete")
			continue
		}
		keys = append(keys, key)
	}
	return keys, nil
}

// listKeys returns the matching keys of a kind with a prefix.
func (s *survey) listKeys(ctx context.Context, kind, prefix string, matches func(string) bool,
) (keys []string, _ error) {
	req := scan.Request{Source: scan.States, Name: kind, Keys: scan.Prefix(prefix), Project: true}
	for page, err := range scan.Serial(s.Grains.Caller).Pages(ctx, req) {
		if err != nil {
			return nil, err
		}
		for _, row := range page.Rows {
			if key := string(row.Key); matches(key) {
				keys = append(keys, key)
			}
		}
	}
	return keys, nil
}

func (s *survey) storesEvents(ctx context.Context, key string) (bool, error) {
	for _, err := range (eventlog.Join{}).Owned(ctx, s.Grains, key, 0) {
		return err == nil, err
	}
	return false, nil
}
