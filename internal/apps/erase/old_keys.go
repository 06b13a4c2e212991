package erase

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/apps/entities"
	"github.com/granary-dev/granary/internal/apps/eventlog"
	"github.com/granary-dev/granary/internal/apps/registry"
	"github.com/granary-dev/granary/internal/kinds/app"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/query/scan"
)

// deleteOldKeys deletes the grains in which earlier versions have stored what now belongs to a grain key.
func (e *erasure) deleteOldKeys(ctx context.Context, a *registry.App, entity *plan.Entity, key string) error {
	old := plan.GenerationsOf(a.State, entity.GrainName())
	if active := a.Active.ByGrainName(entity.GrainName()); active != nil {
		old = append(old, plan.Predecessors(a.State, active)...)
	}
	for _, g := range old {
		if g.Prefix == entity.Prefix {
			continue
		}
		spared, err := e.deleteEqualKey(ctx, a, entity, key, g.Prefix+key[len(entity.Prefix):])
		if err != nil {
			return err
		} else if spared {
			e.response.Spared = append(e.response.Spared, g.GenerationName())
		}
	}
	owners, err := e.findOldOwners(ctx, a, entity, key)
	for i := 0; err == nil && i < len(owners); i++ {
		err = e.deleteOldOwner(ctx, a, key, owners[i])
	}
	return err
}

// eachEvent visits the sent events in a grain's history. Timers and lines keep the keys that they were made with, so
// they do not show whose grain it is.
func (e *erasure) eachEvent(ctx context.Context, a *registry.App, key string, visit visitor) error {
	for event, err := range (eventlog.Join{}).Owned(ctx, e.Grains, key, 0) {
		if err != nil {
			return err
		}
		if event.Line == nil && event.Cause == nil {
			visit(event.RecordID, new(event.Read(a.App)))
		}
	}
	return nil
}

// deleteEqualKey deletes the grain that equals a key in another generation, unless it stores an event that now names
// only other keys of the entity.
func (e *erasure) deleteEqualKey(ctx context.Context, a *registry.App, entity *plan.Entity, key, equal string,
) (spared bool, err error) {
	owns := false
	ofEntity := func(named string) bool { return strings.HasPrefix(named, entity.Prefix) }
	err = e.eachEvent(ctx, a, equal, func(_ entities.RecordID, stored *plan.Stored) {
		keys, _ := stored.Keys()
		owns, spared = true, spared || slices.ContainsFunc(keys, ofEntity) && !slices.Contains(keys, key)
	})
	switch {
	case err != nil || spared:
		return spared, err
	case owns:
		_, err = e.deleteGrains(ctx, equal)
		return false, err
	}
	// The grain may be someone else's, so it gets no marker: a rollback fills it again.
	res, err := e.Grains.DeleteGrain(ctx, grains.Ref{Kind: app.EntityKind, Key: equal})
	e.response.Existed = e.response.Existed || res.GetRecords() > 0
	return false, err
}

// findOldOwners returns the grains of retired keys and entities that store an event which a key would own today, and
// reports such events in other grains. It has to scan, because a new key does not tell the old one.
func (e *erasure) findOldOwners(ctx context.Context, a *registry.App, entity *plan.Entity, key string,
) ([]string, error) {
	retired := retiredPrefixes(a)
	moved, err := e.movedEvents(ctx, a, a.Active.ByGrainName(entity.GrainName()), len(retired) > 0)
	if err != nil || len(moved) == 0 {
		return nil, err
	}
	owners := map[string]bool{}
	err = e.scanEvents(ctx, a, moved, func(id entities.RecordID, stored *plan.Stored) {
		isUnder := func(prefix string) bool { return strings.HasPrefix(id.Owner, prefix) }
		switch {
		case id.Owner == key || stored.Event.OwnerKey(stored.Row, 0) != key:
		case slices.ContainsFunc(retired, isUnder):
			owners[id.Owner] = true
		default:
			e.noteRemaining(id, stored.Event.Name)
		}
	})
	return slices.Sorted(maps.Keys(owners)), err
}

func retiredPrefixes(a *registry.App) (prefixes []string) {
	for _, g := range plan.Generations(a.State) {
		prefix, active := plan.Prefix(g.App, g.Entities[0]), a.Active.ByGrainName(plan.GrainName(g.Entities[0]))
		if active == nil || active.Prefix != prefix {
			prefixes = append(prefixes, prefix)
		}
	}
	return prefixes
}

// movedEvents selects the types of events that an active entity owns, and that may be stored elsewhere: it has not
// always been their first owner, or it is a later one and some grains are retired.
func (e *erasure) movedEvents(ctx context.Context, a *registry.App, entity *plan.Entity, hasRetired bool,
) (moved []scan.AppEvents, _ error) {
	for _, event := range a.Active.Events {
		if event.ShownBy != "" || !event.MayBeOwnedBy(entity) {
			continue
		}
		stored, err := e.Locate.NewLocator(ctx, a, event)
		if err != nil {
			return nil, err
		}
		isFirst := a.FirstOwner(event).Entity == entity
		if isFirst && !stored.Owner || !isFirst && hasRetired {
			moved = append(moved, scan.AppEvents{App: e.app, Type: event.Name})
		}
	}
	return moved, nil
}

// deleteOldOwner deletes a grain if a key would own all its events today. Otherwise it reports those of that key.
func (e *erasure) deleteOldOwner(ctx context.Context, a *registry.App, key, owner string) error {
	own, shared := map[entities.RecordID]string{}, false
	err := e.eachEvent(ctx, a, owner, func(id entities.RecordID, stored *plan.Stored) {
		if stored.Event != nil && stored.Event.OwnerKey(stored.Row, 0) == key {
			own[id] = stored.Event.Name
		} else {
			shared = true
		}
	})
	if err != nil {
		return err
	}
	if !shared {
		_, err = e.deleteGrains(ctx, owner)
		return err
	}
	for id, event := range own {
		e.noteRemaining(id, event)
	}
	return nil
}
