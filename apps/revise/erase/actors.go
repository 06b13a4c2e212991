package erase

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/actorkind"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// An actor's history has the fields of the events that it has received or sent. Actors are only reported, because one
// such as a product's stock serves many people.

// noteActors records the actors of a record whose event is selected. They come from the record, so no edit hides one.
func (s *survey) noteActors(r *actors.HistoryRecord, selects func(*eventlog.Event) bool) error {
	event, err := eventlog.DecodeRecord(r)
	if event == nil || !selects(event) {
		return err
	}
	for _, name := range event.Actors() {
		s.noteActor(s.name + "/" + name)
	}
	return nil
}

// selectFound selects the records of a grain's found events. It takes them in order, because only its text shows which
// event a Recheck continues.
func (s *survey) selectFound(key string) func(*eventlog.Event) bool {
	unsettled := map[string]bool{}
	return func(e *eventlog.Event) bool {
		_, isFound := s.found[key][e.Seq]
		if isFound && e.Provisional {
			unsettled[strings.Clone(e.Json)] = true
		}
		return isFound || e.IsRecheck() && unsettled[e.Json]
	}
}

func (s *survey) noteActor(key string) {
	if len(s.actors) == maxFound && !s.actors[key] {
		s.response.MoreActors = true
		return
	}
	s.actors[key] = true
}

// actorType returns the type under which [survey.remember] journals the hash of an actor's grain key.
func actorType(key string) string {
	name, typ, _ := actorkind.SplitKey(key)
	return app.ActorGrain(actorkind.Prefix(name, typ))
}

func actorHash(key string) uint64 { return app.KeyHash(app.ActorGrain(key)) }

// recallActors notes the actors with a prefix that an earlier deletion has found.
func (s *survey) recallActors(ctx context.Context, prefix string) error {
	keys, err := s.listKeys(ctx, app.ActorKind, prefix, func(key string) bool { return s.remembered[actorHash(key)] })
	for _, key := range keys {
		s.noteActor(key)
	}
	return err
}

// reportActors lists the noted actors that exist.
func (s *survey) reportActors(ctx context.Context) error {
	for keys := range slices.Chunk(slices.Sorted(maps.Keys(s.actors)), maxListed) {
		reads := make([]func() (*actors.Get, error), len(keys))
		for i, key := range keys {
			reads[i] = s.Grains.StartGet(ctx, app.ActorGrain(key))
		}
		for i, key := range keys {
			get, err := reads[i]()
			switch {
			case err != nil && answer.Of(err).Reason != answer.LogicMissing: // a suspended grain cannot be read
				return err
			case err == nil && get.Seq == 0:
			case len(s.response.Actors) == maxListed:
				s.response.MoreActors = true
				return nil
			default:
				left := &appv1.RemainingActor{}
				_, left.Actor, left.Key = actorkind.SplitKey(key)
				s.response.Actors = append(s.response.Actors, left)
			}
		}
	}
	return nil
}
