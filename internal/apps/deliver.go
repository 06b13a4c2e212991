package apps

import (
	"context"

	"github.com/granary-dev/granary/actors"
)

// CheckEvent returns an error unless an app takes a type of event.
func (s *Service) CheckEvent(ctx context.Context, name, event string) error {
	_, err := s.NewBatch(ctx, name, event)
	if err != nil { // this node's copy may be older than the event
		_, err = s.freshBatch(ctx, name, event)
	}
	return err
}

func (s *Service) freshBatch(ctx context.Context, name, event string) (*Batch, error) {
	if _, err := s.LoadFresh(ctx, name); err != nil {
		return nil, err
	}
	return s.NewBatch(ctx, name, event)
}

// Deliver commits a subscription's events, with their fallback ids, and returns a result for each. An invalid event is
// rejected alone.
func (s *Service) Deliver(ctx context.Context, name, event string, events, ids []string) ([]actors.Result, error) {
	b, err := s.freshBatch(ctx, name, event) // an old copy would let a deleted app consume the messages
	if err != nil {
		return nil, err
	}
	results := make([]actors.Result, len(events))
	var valid []int
	for i, json := range events {
		if fault := b.Add(json, ids[i]); fault != nil {
			results[i] = actors.Result{Outcome: actors.Rejected, Reason: fault.Error()}
		} else {
			valid = append(valid, i)
		}
	}
	b.Start(ctx, true, false)
	if _, _ = b.Wait(ctx); b.err != nil { // its other errors are about single results
		return nil, b.err
	}
	for i, r := range b.results {
		results[valid[i]] = r
	}
	return results, nil
}
