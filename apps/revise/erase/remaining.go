package erase

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/entry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	// maxListed bounds the remaining entries of a response.
	maxListed = 1000
	// hashesPerRecord bounds a [pb.KeptEvents].
	hashesPerRecord = 4096
)

// foundEvent is an event of the deleted key in another grain.
type foundEvent struct {
	name string
	// hash is 0 if the key suffices to find the event again.
	hash uint64
}

func (s *survey) note(id entities.RecordID, name string, hash uint64) {
	if s.found[id.Owner] == nil {
		s.found[id.Owner] = map[uint64]foundEvent{}
	}
	s.found[id.Owner][id.Seq] = foundEvent{strings.Clone(name), hash}
}

// noteIndirect records an event that only the erased events link to the key.
func (s *survey) noteIndirect(e *eventlog.Event) { s.note(e.RecordID, e.Type, recordHash(e)) }

// recordHash is stored, so it must not change.
func recordHash(e *eventlog.Event) uint64 {
	return max(1, app.KeyHash(fmt.Sprintf("%s %d %d", e.Owner, e.Seq, e.Arrived)))
}

// keptKey returns the key of the grain of [app.DeletionsKind] whose history has the [pb.KeptEvents].
func (s *survey) keptKey() string { return app.DeletionRef(s.key).Key + "/kept" }

// remember journals the hashes of the indirect events, personal keys and actors, for [survey.recall]. The type of a key
// is its entity's prefix.
func (s *survey) remember(ctx context.Context) error {
	byType := map[string][]uint64{}
	for _, events := range s.found {
		for _, e := range events {
			if e.hash != 0 && !s.remembered[e.hash] {
				byType[e.name] = append(byType[e.name], e.hash)
			}
		}
	}
	for _, key := range s.personal {
		prefix, hash := s.entityOf(key).Prefix, app.KeyHash(key)
		if !s.remembered[hash] {
			byType[prefix] = append(byType[prefix], hash)
		}
	}
	for key := range s.actors {
		if name, hash := actorType(key), actorHash(key); !s.remembered[hash] {
			byType[name] = append(byType[name], hash)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byType)) {
		slices.Sort(byType[name])
		for hashes := range slices.Chunk(byType[name], hashesPerRecord) {
			_, err := s.Grains.CommitToAll(ctx, &pb.KeptEvents{Type: name, Hashes: hashes}, app.DeletionsKind+"/"+s.keptKey())
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// recall notes the indirect events, personal keys and actors of earlier deletions that are still stored.
func (s *survey) recall(ctx context.Context) error {
	types := map[string][]*plan.Reference{}
	err := s.Grains.FoldInputs(ctx, app.DeletionsKind, s.keptKey(), new(uint64), func(r *entry.Record) error {
		kept := &pb.KeptEvents{}
		err := kept.UnmarshalVT(r.Payload)
		types[kept.Type] = nil
		for _, hash := range kept.Hashes {
			s.remembered[hash] = true
		}
		return err
	})
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(types)) {
		if !strings.HasSuffix(name, "/") {
			continue
		}
		delete(types, name)
		if prefix, isActor := strings.CutPrefix(name, app.ActorGrain("")); isActor {
			err = s.recallActors(ctx, prefix)
		} else {
			err = s.recallKeys(ctx, name)
		}
		if err != nil {
			return err
		}
	}
	for event, err := range s.search(ctx, types, nil) {
		if err != nil {
			return err
		}
		if s.remembered[recordHash(event)] {
			s.noteIndirect(event)
		}
	}
	return nil
}

// keptGrains returns the keys of the grains with remaining events, in order.
func (s *survey) keptGrains() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.found)), func(key string) bool { return s.erased[key] })
}

// reportRemaining counts the remaining events by grain and type.
func (s *survey) reportRemaining() {
	for _, owner := range s.keptGrains() {
		kept := s.kept[owner]
		entity, key := s.app.NameOf(owner)
		counts := map[string]uint32{}
		for _, e := range s.found[owner] {
			counts[e.name]++
		}
		for _, name := range slices.Sorted(maps.Keys(counts)) {
			if len(s.response.Remaining) == maxListed {
				s.response.Truncated = true
				return
			}
			left := &appv1.RemainingEvents{Grain: app.EntityGrain(owner), Event: name, Count: counts[name],
				Exclusive: s.exclusive[owner], Item: s.isItemGrain(owner), Others: kept.others, Partial: kept.partial,
				Ids: kept.ids[name]}
			if left.Ids != nil {
				left.Owner = entity + "/" + key
			}
			if s.ownsItsActivity(owner) { // it may have remaining events of its own
				left.Entity, left.Key = entity, key
			}
			s.response.Remaining = append(s.response.Remaining, left)
		}
	}
}
