package erase

import (
	"context"
	"maps"
	"slices"

	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// noteKeys records the keys of an event that may be personal, such as an email address.
func (s *survey) noteKeys(event *eventlog.Event) {
	if !s.mayBePerson() || len(s.named) >= maxListed {
		return
	}
	for _, key := range s.app.Active.Parties(event.Type, event.Json) {
		if s.entityOf(key) != s.active() {
			s.named[key] = true
		}
	}
}

// recallKeys notes the keys with a prefix that an earlier deletion has reported.
func (s *survey) recallKeys(ctx context.Context, prefix string) error {
	keys, err := s.listKeys(ctx, app.EntityKind, prefix, func(key string) bool { return s.remembered[app.KeyHash(key)] })
	for _, key := range keys {
		s.named[key] = true
	}
	return err
}

// isReported reports whether a grain is erased, or listed with its events.
func (s *survey) isReported(key string) bool { return s.erased[key] || s.found[key] != nil }

func (s *survey) reportKey(key string, dependent bool) {
	left := &appv1.RemainingKey{Dependent: dependent}
	left.Entity, left.Key = s.app.NameOf(key)
	s.response.RemainingKeys = append(s.response.RemainingKeys, left)
}

// findKeptDependents reports the keys that contain the deleted one, and that only with_owners deletes.
func (s *survey) findKeptDependents(ctx context.Context) error {
	if s.isPerson || !s.mayBePerson() {
		return nil
	}
	var all []string
	for _, d := range s.app.Dependents(s.app.State, s.entity, s.key, true) {
		if slices.Contains(s.cleared, d.Entity.Name) {
			continue
		}
		keys, err := s.listKeys(ctx, app.EntityKind, d.Prefix(), d.Matches)
		if err != nil {
			return err
		}
		all = append(all, slices.DeleteFunc(keys, s.isReported)...)
	}
	slices.Sort(all)
	all = slices.Compact(all)
	for _, key := range all[:min(len(all), maxListed)] {
		s.reportKey(key, true)
		delete(s.named, key)
	}
	return nil
}

// findPersonalKeys reports the noted keys that nobody else is known to have used. They are never deleted, because a
// shop with one customer looks the same.
func (s *survey) findPersonalKeys(ctx context.Context) error {
	unknown := map[*plan.Entity][]string{}
	for _, key := range slices.Sorted(maps.Keys(s.named)) {
		entity := s.entityOf(key)
		if s.isReported(key) || entity == nil {
			continue
		}
		use, err := s.readUse(ctx, key, maxInspected/len(s.named))
		switch {
		case err != nil:
			return err
		case use == personalUse:
			s.personal = append(s.personal, key)
		case use == unknownUse:
			unknown[entity] = append(unknown[entity], key[len(entity.Prefix):])
		}
	}
	for _, entity := range s.app.Active.Entities {
		err := s.addUnshared(ctx, entity, unknown[entity])
		if err != nil {
			return err
		}
	}
	for _, key := range s.personal {
		s.reportKey(key, false)
	}
	return nil
}

// addUnshared adds those of an entity's keys to the personal ones that no unreported owner's event has.
func (s *survey) addUnshared(ctx context.Context, entity *plan.Entity, keys []string) error {
	if len(keys) == 0 {
		return nil
	}
	readers := s.references.Keys(entity.GrainName())
	for event, err := range s.searchKeys(ctx, entity, readers, slices.Clone(keys)...) {
		if err != nil {
			return err
		}
		if s.isReported(event.Owner) {
			continue
		}
		shared := plan.ReadKeys(readers[event.Type], event.Json)
		keys = slices.DeleteFunc(keys, func(key string) bool { return slices.Contains(shared, key) })
		if len(keys) == 0 {
			break
		}
	}
	for _, key := range keys {
		s.personal = append(s.personal, entity.Prefix+key)
	}
	return nil
}

// keyUse is what a grain's history shows about the owners whose events it has counted.
type keyUse int

const (
	otherUse    keyUse = iota // the history is empty, too long, or has someone else's data
	personalUse               // all are reported or deleted
	unknownUse                // a backfill or a combiner does not name them
)

func (s *survey) readUse(ctx context.Context, key string, limit int) (keyUse, error) {
	use, count, gone := otherUse, 0, map[string]bool{}
	for r, err := range s.records(ctx, key) {
		if err != nil || count == limit || eventlog.JournaledRecord(r) != nil {
			return otherUse, err
		}
		count++
		use = max(use, personalUse)
		if r.Sender.Kind != app.EntityKind {
			use = unknownUse
			continue
		}
		sender := string(r.Sender.Key)
		if sender == key || s.isReported(sender) || gone[sender] {
			continue
		}
		others, err := s.existing(ctx, sender)
		if err != nil || len(others) > 0 {
			return otherUse, err
		}
		gone[sender] = true
	}
	return use, nil
}
