package erase

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/granary-dev/granary/apps/revise/erase/scrub"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/history/search"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/internal/entry"
)

// An actor is linked to the key if it has received or sent one of its events, has had the key in a member with the name
// of its field, or has got it from a linked actor. An erasure redacts the history of such an actor, but never changes a
// state: one that has the key is an obstacle, and its actor is left as it is.

var actorKinds = []string{app.OutboxKind, app.ActorKind, app.OutletKind}

// hasActors reports whether the app has any grain of those kinds. Otherwise their history needs no search.
func (s *survey) hasActors(ctx context.Context) (bool, error) {
	for _, kind := range actorKinds {
		req := scan.Request{Source: scan.States, Name: kind, Keys: scan.Prefix(s.name + "/"), Project: true}
		for page, err := range scan.Serial(s.Grains.Caller).Pages(ctx, req) {
			if err != nil || len(page.Rows) > 0 {
				return err == nil, err
			}
		}
	}
	return false, nil
}

// linkActors takes an event of the key.
func (s *survey) linkActors(event *eventlog.Event) {
	for _, name := range event.Actors() {
		s.scope.Actors = append(s.scope.Actors, app.ActorGrain(s.name+"/"+name))
	}
}

// keyedActors returns the names, as ACTOR/KEY, of those that take their key from the field of a grain key.
func (s *survey) keyedActors(key string) (names []string) {
	if entity := s.entityOf(key); entity != nil && strings.HasPrefix(key, entity.Prefix) {
		for _, actor := range s.app.Active.ActorsKeyedBy(entity) {
			names = append(names, actor+"/"+key[len(entity.Prefix):])
		}
	}
	return names
}

// actorsOf returns those of the keyed actors that exist.
func (s *survey) actorsOf(ctx context.Context, key string) (names []string, _ error) {
	for _, name := range s.keyedActors(key) {
		get, err := s.Grains.StartGet(ctx, app.ActorGrain(s.name+"/"+name))()
		if err != nil && answer.Of(err).Reason != answer.LogicMissing { // a suspended grain cannot be read
			return nil, err
		}
		if err != nil || get.Seq > 0 {
			names = append(names, name)
		}
	}
	return names, nil
}

// findOwnActors adds the keyed actors of the deleted keys.
func (s *survey) findOwnActors(ctx context.Context) error {
	for _, key := range s.deletedKeys() {
		for _, name := range s.keyedActors(key) {
			grain := app.ActorGrain(s.name + "/" + name)
			s.scope.Grains, s.scope.Actors = append(s.scope.Grains, grain), append(s.scope.Actors, grain)
		}
		names, err := s.actorsOf(ctx, key)
		if err != nil {
			return err
		}
		s.response.DeletedActors = appendNew(s.response.DeletedActors, names...)
	}
	return nil
}

// checkActors completes the linked actors, and returns the obstacles among all actors with their outboxes.
func (s *survey) checkActors(ctx context.Context) (obstacles map[string]bool, _ error) {
	if found, err := s.hasActors(ctx); !found {
		return nil, err
	}
	candidates, err := s.findLinks(ctx)
	if err != nil {
		return nil, err
	}
	obstacles = map[string]bool{}
	scrubber := scrub.New(s.scope, s.Grains.Catalog)
	for _, key := range candidates {
		if scrubber.Deletes(app.ActorKind, key) {
			continue
		}
		get, err := s.Grains.StartGet(ctx, app.ActorGrain(key))()
		var found scrub.Findings
		if err == nil {
			_, found, err = scrubber.State(grains.Ref{Kind: app.ActorKind, Key: key}, get.State)
		}
		if err != nil && answer.Of(err).Reason != answer.LogicMissing { // the redaction names a suspended one
			return nil, err
		}
		if found.Keyed {
			obstacles[app.ActorGrain(key)], obstacles[scrub.OutboxesOf(key)] = true, true
			s.addObstacle("the actor " + strings.TrimPrefix(key, s.name+"/") + " has the key in its state; remove it with " +
				"one of its methods, or delete the actor")
		}
	}
	return obstacles, nil
}

// findLinks returns the grain keys of the actors whose records may have anything of the scope.
func (s *survey) findLinks(ctx context.Context) ([]string, error) {
	scrubber := scrub.New(s.scope, s.Grains.Catalog)
	candidates, callees := map[string]bool{}, map[string][]string{}
	for _, run := range s.searches(scrubber, app.ActorKind) {
		err := s.eachRecord(ctx, run, func(whole []entry.Placed) error {
			grain, sender := app.ActorGrain(string(whole[0].Key)), whole[0].Sender
			candidates[string(whole[0].Key)] = true
			found, err := scrubber.Probe(whole)
			if found.Named {
				s.scope.Actors = append(s.scope.Actors, grain)
			} else if found.Changed && sender.Kind == app.ActorKind {
				caller := app.ActorGrain(string(sender.Key))
				callees[caller] = append(callees[caller], grain)
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	for i := 0; i < len(s.scope.Actors); i++ {
		caller := s.scope.Actors[i]
		s.scope.Actors = append(s.scope.Actors, callees[caller]...)
		delete(callees, caller)
	}
	return slices.Sorted(maps.Keys(candidates)), nil
}

// sweepActors redacts the actors, their waiting requests and their messages.
func (s *survey) sweepActors(ctx context.Context) error {
	if found, err := s.hasActors(ctx); !found {
		return err
	}
	obstacles, err := s.checkActors(ctx)
	if err == nil {
		err = s.saveScope(ctx) // the redactions remove what has linked them
	}
	if err != nil {
		return err
	}
	scrubber := scrub.New(s.scope, s.Grains.Catalog)
	for _, run := range s.searches(scrubber, actorKinds...) {
		err := s.runSearch(ctx, run, func(page *search.Page) error {
			if err := s.deleteOutboxes(ctx, scrubber, page); err != nil {
				return err
			}
			return s.redactPage(ctx, scrubber, page, obstacles)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// deleteOutboxes drops the waiting requests of the deleted actors.
func (s *survey) deleteOutboxes(ctx context.Context, scrubber *scrub.Scrubber, page *search.Page) error {
	for whole := range page.Records() {
		grain := grains.Ref{Kind: whole[0].Kind, Key: string(whole[0].Key)}
		if grain.Kind != app.OutboxKind || !scrubber.Deletes(grain.Kind, grain.Key) {
			continue
		}
		if _, err := s.Grains.DeleteGrain(ctx, grain); err != nil {
			return err
		}
	}
	return nil
}
