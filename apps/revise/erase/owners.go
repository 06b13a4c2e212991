package erase

import (
	"context"
	"maps"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
)

// A grain is exclusive if it stores events of a person, and nobody else's. It is then deleted with them.

// entityOf returns the active entity of a grain key, or nil.
func (s *survey) entityOf(key string) *plan.Entity {
	name, _ := s.app.NameOf(key)
	return s.app.Active.Entity(name)
}

// ownsItsActivity reports whether a grain is like a cookie. The card that a decision is about is not.
func (s *survey) ownsItsActivity(key string) bool {
	entity := s.entityOf(key)
	return entity != nil && s.app.Active.OwnsItsActivity(entity) && !s.app.Active.IsDecidedOn(entity)
}

func (s *survey) isItemGrain(key string) bool {
	entity := s.entityOf(key)
	return entity != nil && s.app.Active.IsItem(entity)
}

// classify finds the exclusive grains among those with found events.
func (s *survey) classify(ctx context.Context) (err error) {
	for _, key := range s.keptGrains() {
		s.exclusive[key], err = s.isExclusive(ctx, key)
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *survey) mayBePerson() bool { return s.entity.StaleMicros == 0 && !s.isItem() }

// isExclusive reads a grain's history up to the first record that may be someone else's, which an expired one may be.
// In a grain such as a cookie, the guest events, which have no key of the entity, belong to the only key that the
// others have. Any other grain must have only found events.
func (s *survey) isExclusive(ctx context.Context, key string) (bool, error) {
	if s.isItemGrain(key) {
		return false, nil
	}
	adoptsGuests, hasKey, next := s.ownsItsActivity(key), false, uint64(1)
	// seenWithKey says for each party whether an event names it together with the deleted key.
	seenWithKey := map[string]bool{}
	for r, err := range s.records(ctx, key) {
		if err != nil {
			return false, err
		}
		hasExpired := r.Seq > next
		if hasExpired || s.isForeign(r, adoptsGuests) {
			return false, nil
		}
		next = r.Seq + 1
		event := eventlog.JournaledRecord(r)
		if event == nil {
			continue
		}
		if s.namesOthers(event) || !s.found[key][r.Seq] && !adoptsGuests {
			return false, nil
		}
		named := s.hasLostKey(event) || len(plan.ReadKeys(s.keyReaders[event.Type], event.Json)) > 0
		hasKey = hasKey || named
		for _, party := range s.app.Active.Parties(event.Type, event.Json) {
			seenWithKey[party] = seenWithKey[party] || named
		}
	}
	hasStrangers := slices.Contains(slices.Collect(maps.Values(seenWithKey)), false)
	return !adoptsGuests || hasKey && !hasStrangers, nil
}

// isForeign reports whether a record may stem from an event that is not erased.
func (s *survey) isForeign(r *actors.HistoryRecord, ownsItsActivity bool) bool {
	switch sender := string(r.Sender.Key); r.Sender.Kind {
	case "": // an update without a sender was the event of another erased person
		return ownsItsActivity && r.Event == app.UpdateType
	case app.CaseKind:
		return false
	case app.EntityKind: // a deleted sender has lost its key
		return sender != "" && sender != string(r.Key) && !s.erased[sender]
	}
	return !ownsItsActivity // a backfill or a combiner does not name the event's owner
}

// addOwners adds the exclusive grains, until the events that name them lead to no further one.
func (s *survey) addOwners(ctx context.Context) error {
	for {
		added := slices.DeleteFunc(s.keptGrains(), func(key string) bool { return !s.exclusive[key] })
		if len(added) == 0 {
			return nil
		}
		for _, key := range added {
			err := s.addOwner(ctx, key)
			if err != nil {
				return err
			}
		}
		err := s.findLabels(ctx, added)
		if err == nil {
			err = s.findOwnerKeys(ctx, added)
		}
		if err == nil {
			err = s.classify(ctx)
		}
		if err != nil {
			return err
		}
	}
}

func (s *survey) addOwner(ctx context.Context, key string) error {
	s.erased[key] = true
	s.owners = append(s.owners, key)
	s.response.Owners = append(s.response.Owners, app.EntityGrain(key))
	if s.entityOf(key) == nil {
		return nil
	}
	dependents, err := s.dependentsOf(ctx, s.entityOf(key), key)
	s.ownerDependents = append(s.ownerDependents, dependents...)
	return err
}

// findOwnerKeys notes the events of other grains that name an erased owner, such as an item's click with a cookie.
func (s *survey) findOwnerKeys(ctx context.Context, owners []string) error {
	for _, entity := range s.app.Active.Entities {
		var keys []string
		for _, owner := range owners {
			if s.entityOf(owner) == entity {
				keys = append(keys, owner[len(entity.Prefix):])
			}
		}
		if len(keys) == 0 || !s.ownsItsActivity(entity.Prefix+keys[0]) {
			continue
		}
		for event, err := range s.searchKeys(ctx, entity, s.references.Keys(entity.GrainName()), keys...) {
			if err != nil {
				return err
			}
			s.note(event.RecordID)
		}
	}
	return nil
}

// confirmOwners fails if a grain has got someone else's event during the survey.
func (s *survey) confirmOwners(ctx context.Context) error {
	for _, key := range s.owners {
		if !s.exclusive[key] {
			continue
		}
		exclusive, err := s.isExclusive(ctx, key)
		if err != nil {
			return err
		}
		if !exclusive {
			return answer.Outcome(actors.Unavailable, "an owner has got another event")
		}
	}
	return nil
}
