package erase

import (
	"context"
	"maps"
	"slices"

	"github.com/granary-dev/granary/internal/apps/eventlog"
	"github.com/granary-dev/granary/internal/kinds/app"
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
	keys, err := s.listKeys(ctx, prefix, func(key string) bool { return s.remembered[app.KeyHash(key)] })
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
	for _, d := range s.app.Dependents(s.entity, s.key, true) {
		if slices.Contains(s.cleared, d.Entity.Name) {
			continue
		}
		keys, err := s.listKeys(ctx, d.Prefix(), d.Matches)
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
	for _, key := range slices.Sorted(maps.Keys(s.named)) {
		if s.isReported(key) || s.entityOf(key) == nil {
			continue
		}
		personal, err := s.isPersonal(ctx, key, maxInspected/len(s.named))
		if err != nil {
			return err
		}
		if personal {
			s.personal = append(s.personal, key)
			s.reportKey(key, false)
		}
	}
	return nil
}

// isPersonal reports whether a grain has a short history without events, whose senders are all reported or deleted.
func (s *survey) isPersonal(ctx context.Context, key string, limit int) (bool, error) {
	count, gone := 0, map[string]bool{}
	for r, err := range s.records(ctx, key) {
		if err != nil || count == limit || eventlog.JournaledRecord(r) != nil {
			return false, err
		}
		count++
		sender := string(r.Sender.Key)
		if r.Sender.Kind != app.EntityKind || sender == key || s.isReported(sender) || gone[sender] {
			continue
		}
		others, err := s.existing(ctx, sender)
		if err != nil || len(others) > 0 {
			return false, err
		}
		gone[sender] = true
	}
	return count > 0, nil
}
