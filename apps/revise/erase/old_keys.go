package erase

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
)

type visitor func(entities.RecordID, *plan.Stored)

// addOldKeys adds the grains in which earlier versions have stored what now belongs to the key.
func (s *survey) addOldKeys(ctx context.Context) error {
	a, entity := s.app, s.entity
	old := plan.GenerationsOf(a.State, entity.GrainName())
	if active := a.Active.ByGrainName(entity.GrainName()); active != nil {
		old = append(old, plan.Predecessors(a.State, active)...)
	}
	for _, g := range old {
		if g.Prefix == entity.Prefix {
			continue
		}
		spared, err := s.addEqualKey(ctx, g.Prefix+s.clientKey())
		if err != nil {
			return err
		} else if spared {
			s.response.Spared = append(s.response.Spared, g.GenerationName())
		}
	}
	owners, err := s.findOldOwners(ctx)
	for i := 0; err == nil && i < len(owners); i++ {
		err = s.addOldOwner(ctx, owners[i])
	}
	return err
}

// scanEvents visits the selected events, if the active version declares them.
func (s *survey) scanEvents(ctx context.Context, selected []scan.AppEvents, visit visitor) error {
	req := eventlog.Request(s.name, app.EventType)
	req.AppEvents, req.Details = selected, false
	for event, err := range (eventlog.Join{}).Events(ctx, scan.Serial(s.Grains.Caller).Pages(ctx, req)) {
		if err != nil {
			return err
		}
		if stored := event.Read(s.app.App); stored.Event != nil {
			visit(event.RecordID, &stored)
		}
	}
	return nil
}

// eachEvent visits the sent events in a grain's history. Timers and lines keep the keys that they were made with, so
// they do not show whose grain it is.
func (s *survey) eachEvent(ctx context.Context, key string, visit visitor) error {
	for event, err := range (eventlog.Join{}).Owned(ctx, s.Grains, key, 0) {
		if err != nil {
			return err
		}
		if event.Line == nil && event.Cause == nil {
			visit(event.RecordID, new(event.Read(s.app.App)))
		}
	}
	return nil
}

// addEqualKey adds the grain that equals the key in another generation, unless it stores an event that now names
// only other keys of the entity.
func (s *survey) addEqualKey(ctx context.Context, equal string) (spared bool, err error) {
	owns := false
	ofEntity := func(named string) bool { return strings.HasPrefix(named, s.entity.Prefix) }
	err = s.eachEvent(ctx, equal, func(_ entities.RecordID, stored *plan.Stored) {
		keys, _ := stored.Keys()
		owns, spared = true, spared || slices.ContainsFunc(keys, ofEntity) && !slices.Contains(keys, s.key)
	})
	switch {
	case err != nil || spared:
		return spared, err
	case owns:
		s.addOwnGrain(equal)
	default: // the grain may be someone else's, so it gets no marker: a rollback fills it again
		s.unmarked = append(s.unmarked, equal)
	}
	return false, nil
}

// findOldOwners returns the grains of retired keys and entities that store an event which a key would own today.
// It has to scan, because a new key does not tell the old one.
func (s *survey) findOldOwners(ctx context.Context) ([]string, error) {
	retired := retiredPrefixes(s.app)
	if len(retired) == 0 {
		return nil, nil
	}
	moved, err := s.movedEvents(ctx, s.active())
	if err != nil || len(moved) == 0 {
		return nil, err
	}
	owners := map[string]bool{}
	err = s.scanEvents(ctx, moved, func(id entities.RecordID, stored *plan.Stored) {
		isUnder := func(prefix string) bool { return strings.HasPrefix(id.Owner, prefix) }
		if id.Owner != s.key && stored.Event.OwnerKey(stored.Row, 0) == s.key && slices.ContainsFunc(retired, isUnder) {
			owners[id.Owner] = true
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
// always been their first owner, or it is a later one.
func (s *survey) movedEvents(ctx context.Context, entity *plan.Entity) (moved []scan.AppEvents, _ error) {
	for _, event := range s.app.Active.Events {
		if event.ShownBy != "" || !event.MayBeOwnedBy(entity) {
			continue
		}
		stored, err := s.Locate.NewLocator(ctx, s.app, event)
		if err != nil {
			return nil, err
		}
		isFirst := s.app.FirstOwner(event).Entity == entity
		if !isFirst || !stored.Owner {
			moved = append(moved, scan.AppEvents{App: s.name, Type: event.Name})
		}
	}
	return moved, nil
}

// addOldOwner adds a grain if a key would own all its events today. Otherwise it notes those of that key.
func (s *survey) addOldOwner(ctx context.Context, owner string) error {
	var own []entities.RecordID
	shared := false
	err := s.eachEvent(ctx, owner, func(id entities.RecordID, stored *plan.Stored) {
		if stored.Event != nil && stored.Event.OwnerKey(stored.Row, 0) == s.key {
			own = append(own, id)
		} else {
			shared = true
		}
	})
	if err != nil {
		return err
	}
	if !shared {
		s.addOwnGrain(owner)
		return nil
	}
	for _, id := range own {
		s.note(id)
	}
	return nil
}
