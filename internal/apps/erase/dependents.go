package erase

import (
	"context"
	"slices"

	"github.com/granary-dev/granary/internal/apps/eventlog"
	"github.com/granary-dev/granary/internal/apps/registry"
	"github.com/granary-dev/granary/internal/kinds/app"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/query/scan"
)

// deleteDependents deletes the keys of other entities that contain an owner's deleted grain key. It lists them instead
// of reading the owner's history, which may have expired, and is gone when a failed deletion is repeated.
func (e *erasure) deleteDependents(ctx context.Context, a *registry.App, entity *plan.Entity, key string) error {
	for _, d := range a.Dependents(entity, key) {
		keys, err := e.findDependents(ctx, d)
		if err != nil {
			return err
		}
		if len(keys) == 0 {
			continue
		}
		_, err = e.deleteGrains(ctx, keys...)
		if err != nil {
			return err
		}
		if !slices.Contains(e.response.Dependents, d.Entity.Name) {
			e.response.Dependents = append(e.response.Dependents, d.Entity.Name)
		}
	}
	return nil
}

// findDependents returns the matching grain keys that store no events. It reports the events of the other matches,
// because those also belong to the rest of their key.
func (e *erasure) findDependents(ctx context.Context, d plan.KeyPattern) (keys []string, _ error) {
	req := scan.Request{Source: scan.States, Name: app.EntityKind, Keys: scan.Prefix(d.Prefix()), Project: true}
	for page, err := range scan.Serial(e.Grains.Caller).Pages(ctx, req) {
		if err != nil {
			return nil, err
		}
		for _, row := range page.Rows {
			key := string(row.Key)
			if !d.Matches(key) {
				continue
			}
			stores, err := e.noteEventsOf(ctx, key)
			if err != nil {
				return nil, err
			}
			if !stores {
				keys = append(keys, key)
			}
		}
	}
	return keys, nil
}

// noteEventsOf records a grain's events as remaining, and reports whether it has any.
func (e *erasure) noteEventsOf(ctx context.Context, key string) (stores bool, _ error) {
	for event, err := range (eventlog.Join{}).Owned(ctx, e.Grains, key, 0) {
		if err != nil {
			return false, err
		}
		e.noteRemaining(event.RecordID, event.Type)
		stores = true
	}
	return stores, nil
}
