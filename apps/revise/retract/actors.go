package retract

import (
	"context"
	"maps"
	"slices"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/grains/app/spec"
)

// maxActors bounds those in a response.
const maxActors = 100

// actorsOf names the actors whose states may still reflect some retracted events, which have their lines.
func (s *Service) actorsOf(ctx context.Context, a *registry.App, events []*ownedEvent,
) (_ []string, more bool, _ error) {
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
				return nil, false, err
			}
			names = append(names, ofTimers...)
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	return names[:min(len(names), maxActors)], len(names) > maxActors, nil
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
