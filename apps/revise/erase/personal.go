package erase

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/entry"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A personal key is one that only a person's events have named, such as an email address. It is deleted with the
// person. A plain deletion keeps it, and remembers its hash in case the key turns out to be a person's.

const (
	// maxParties bounds the keys that are examined.
	maxParties = 10_000
	// maxPersonalRecords end the reading of a key's history. Whether others have used it is then unknown, so it stays.
	maxPersonalRecords = 200_000
)

// keptKey returns the key of the grain of [app.DeletionsKind] whose history has the [pb.KeptEvents].
func (s *survey) keptKey() string { return app.DeletionRef(s.key).Key + "/kept" }

// remember journals the hashes of the parties that stay, by their entity's prefix.
func (s *survey) remember(ctx context.Context) error {
	byPrefix := map[string][]uint64{}
	for _, key := range slices.Sorted(maps.Keys(s.parties)) {
		if entity := s.entityOf(key); entity != nil && !s.erased[key] && !s.isPerson {
			byPrefix[entity.Prefix] = append(byPrefix[entity.Prefix], app.KeyHash(key))
		}
	}
	for _, prefix := range slices.Sorted(maps.Keys(byPrefix)) {
		kept := &pb.KeptEvents{Type: prefix, Hashes: byPrefix[prefix]}
		if _, err := s.Grains.CommitToAll(ctx, kept, app.DeletionsKind+"/"+s.keptKey()); err != nil {
			return err
		}
	}
	return nil
}

// recall adds the parties that earlier deletions have remembered.
func (s *survey) recall(ctx context.Context) error {
	prefixes, hashes := map[string]bool{}, map[uint64]bool{}
	err := s.Grains.FoldInputs(ctx, app.DeletionsKind, s.keptKey(), new(uint64), func(r *entry.Record) error {
		kept := &pb.KeptEvents{}
		err := kept.UnmarshalVT(r.Payload)
		if strings.HasPrefix(kept.Type, s.name+"/") {
			prefixes[kept.Type] = true
		}
		for _, hash := range kept.Hashes {
			hashes[hash] = true
		}
		return err
	})
	if err != nil {
		return err
	}
	for _, prefix := range slices.Sorted(maps.Keys(prefixes)) {
		keys, err := s.listKeys(ctx, app.EntityKind, prefix, func(key string) bool { return hashes[app.KeyHash(key)] })
		if err != nil {
			return err
		}
		for _, key := range keys {
			s.parties[key] = true
		}
	}
	return nil
}

func (s *survey) findPersonalKeys(ctx context.Context) error {
	if !s.isPerson {
		return nil
	}
	if err := s.recall(ctx); err != nil {
		return err
	}
	candidates := map[*plan.Entity][]string{}
	for _, key := range slices.Sorted(maps.Keys(s.parties)) {
		entity := s.entityOf(key)
		if s.erased[key] || s.found[key] != nil || entity == nil {
			continue
		}
		found, err := s.actorsOf(ctx, key) // nothing says whose their states are
		personal := false
		if len(found) == 0 && err == nil {
			personal, err = s.hasOnlyErased(ctx, key)
		}
		if err != nil {
			return err
		}
		if personal {
			candidates[entity] = append(candidates[entity], key[len(entity.Prefix):])
		}
	}
	for _, entity := range s.app.Active.Entities {
		if err := s.addUnshared(ctx, entity, candidates[entity]); err != nil {
			return err
		}
	}
	return nil
}

// hasOnlyErased reports false if a grain's history shows anybody else's data, or may have had some.
func (s *survey) hasOnlyErased(ctx context.Context, key string) (bool, error) {
	next := uint64(1)
	for r, err := range s.records(ctx, key) {
		if err != nil || r.Seq != next || next > maxPersonalRecords || eventlog.JournaledRecord(r) != nil {
			return false, err
		}
		next++
		sender := string(r.Sender.Key) // a deleted one has lost its key
		if r.Sender.Kind == app.EntityKind && sender != "" && sender != key && !s.erased[sender] && s.found[sender] == nil {
			return false, nil
		}
	}
	return true, nil
}

// addUnshared deletes those of an entity's keys that no remaining event has.
func (s *survey) addUnshared(ctx context.Context, entity *plan.Entity, keys []string) error {
	if len(keys) == 0 {
		return nil
	}
	readers := s.references.Keys(entity.GrainName())
	for event, err := range s.searchKeys(ctx, entity, readers, slices.Clone(keys)...) {
		if err != nil {
			return err
		}
		if s.erases(event.RecordID) {
			continue
		}
		shared := plan.ReadKeys(readers[event.Type], event.Json)
		keys = slices.DeleteFunc(keys, func(key string) bool { return slices.Contains(shared, key) })
		if len(keys) == 0 {
			break
		}
	}
	for _, key := range keys {
		if err := s.addOwner(ctx, entity.Prefix+key); err != nil {
			return err
		}
	}
	return nil
}
