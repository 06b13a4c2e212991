package ingest

import (
	"context"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/messaging/ordered"
)

// Delivering says how to commit events.
type Delivering struct {
	Router routing.Router
	// Bulk waits for room instead of being refused.
	Bulk bool
}

// DeliverTyped commits the events of a call to a source. They start in order, and commit concurrently. An invalid event
// is rejected alone.
func (s *Service) DeliverTyped(ctx context.Context, name string, events []ordered.Event, how Delivering,
) ([]actors.Result, error) {
	a, err := s.Apps.Load(ctx, name)
	if err != nil {
		return nil, err
	}
	d := &delivery{service: s, loaded: a, events: events, direct: true}
	return d.commit(ctx, how)
}

// DeliverInOrder commits a run of events, so that each decision sees all earlier events and labels, and no later one.
// It returns a result for each once the entities have them all. An invalid event is rejected alone.
//
// After an error, the next run must contain all of these events again, in the same order.
func (s *Service) DeliverInOrder(ctx context.Context, name string, events []ordered.Event) ([]actors.Result, error) {
	a, err := s.Apps.LoadFresh(ctx, name) // an old copy would let a deleted app consume the messages
	if err != nil {
		return nil, err
	}
	d := &delivery{service: s, loaded: a, events: events}
	how := Delivering{Router: s.Grains.Router, Bulk: true}
	if s.Paced != nil {
		how.Router = s.Paced(name)
	}
	return d.commit(ctx, how)
}

// TimeOf returns the time in an event's JSON, or 0 if it has none. It may be too far in the future to be accepted.
func (s *Service) TimeOf(a *registry.App, e ordered.Event) (int64, error) {
	declared := a.Event(e.Type)
	if declared == nil {
		return 0, errUnknownEvent(a, e.Type)
	}
	if declared.EventSpec.Time == "" {
		return 0, nil
	}
	return max(0, declared.ReadTime(e.JSON)), nil
}

// ValidTime returns an event time, or 0 if it is before 1970 or too far in the future.
func (s *Service) ValidTime(at int64) int64 {
	if at <= 0 || at > s.Apps.Now().Add(plan.MaxAhead).UnixMicro() {
		return 0
	}
	return at
}
