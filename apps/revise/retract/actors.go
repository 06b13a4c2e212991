package retract

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/spec"
)

// A script's turn cannot be taken back, so only an operator can take an event out of an actor's state.
//
// Invariant: an event that an actor has had is retracted only once the caller has confirmed that correction, and while
// the actor has no dead letter that could repeat the event.

// Error reasons of retractions.
const (
	ActorsAffected   = "ACTORS_AFFECTED"
	ActorDeadLetters = "ACTOR_DEAD_LETTERS"
)

const (
	// maxActors bounds those in a response, and maxQuoted the names in an error message.
	maxActors, maxQuoted = 100, 10
	// letterPage dead letters are read at once.
	letterPage = 1000
)

// checkActors returns the actors that have had some events, unless one of them has a dead letter.
func (r *retractor) checkActors(ctx context.Context, events []*ownedEvent) ([]string, error) {
	a, err := r.Apps.LoadFresh(ctx, r.name)
	if err != nil {
		return nil, err
	}
	names, err := r.actorsOf(ctx, a, events)
	if err != nil || len(names) == 0 {
		return nil, err
	}
	err = r.Barrier.AwaitLabels(ctx, r.name) // a failed call becomes a dead letter in a further turn
	if err != nil {
		return nil, unfinished(err)
	}
	for _, shard := range r.Grains.AllShards() {
		err = r.checkDeadLetters(ctx, shard, names)
		if err != nil {
			return nil, err
		}
	}
	return names, nil
}

// checkDeadLetters takes sorted names.
func (r *retractor) checkDeadLetters(ctx context.Context, shard uint64, names []string) error {
	prefix := r.name + "/"
	for after := (actors.DeadLetterAt{}); ; {
		read := &actors.DeadLetters{Kind: app.ActorKind, Prefix: prefix, After: after, Limit: letterPage}
		err := r.Grains.Fetch(ctx, shard, &actors.Read{DeadLetters: read})
		if err != nil || len(read.Found) == 0 {
			return err
		}
		for _, letter := range read.Found {
			name := strings.TrimPrefix(letter.Key, prefix)
			if _, found := slices.BinarySearch(names, name); found {
				return &answer.Refusal{Code: codes.FailedPrecondition, Reason: ActorDeadLetters, Message: fmt.Sprintf(
					"the actor %q has a dead letter, whose retry could count a retracted event; drop the dead letters of "+
						"these events, and retry or drop the others of their actors (granary deadletter ls %s)",
					name, app.ActorGrain(prefix))}
			}
			after = letter
		}
	}
}

func errActorsAffected(names []string) error {
	return &answer.Refusal{Code: codes.FailedPrecondition, Reason: ActorsAffected, Message: fmt.Sprintf(
		"these actors have had the events and would still count them: %s; correct their states, and then confirm that "+
			"the actors are corrected", quoteSome(names))}
}

// firstActors returns those that fit in a response.
func firstActors(names []string) (_ []string, more bool) {
	return names[:min(len(names), maxActors)], len(names) > maxActors
}

// actorsOf returns the sorted names of the actors that have received or sent some events, which have their lines.
func (s *Service) actorsOf(ctx context.Context, a *registry.App, events []*ownedEvent) ([]string, error) {
	var names []string
	live := map[string]map[uint64]int64{} // arrival times by owner and seq
	for _, e := range withLines(events) {
		names = append(names, e.Actors()...)
		if e.History {
			continue
		}
		if live[e.Owner] == nil {
			live[e.Owner] = map[uint64]int64{}
		}
		live[e.Owner][e.Seq] = e.Arrived
	}
	if len(a.Active.Actors) > 0 && len(spec.Timers(a.Active.Spec)) > 0 {
		for _, owner := range slices.Sorted(maps.Keys(live)) {
			ofTimers, err := s.actorsOfTimers(ctx, owner, live[owner])
			if err != nil {
				return nil, err
			}
			names = append(names, ofTimers...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// actorsOfTimers follows the timers that some events of an owner have fired. It adds their events to parents.
func (s *Service) actorsOfTimers(ctx context.Context, owner string, parents map[uint64]int64,
) (names []string, _ error) {
	first := slices.Min(slices.Collect(maps.Keys(parents)))
	for e, err := range (eventlog.Join{}).Owned(ctx, s.Grains, owner, first) {
		if err != nil {
			return nil, err
		}
		if parent := e.Cause.GetParent(); parent != nil && parents[parent.Seq] == parent.Arrived {
			parents[e.Seq] = e.Arrived
			names = append(names, e.Actors()...)
		}
	}
	return names, nil
}
