package ingest

import (
	"context"
	"maps"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/apps/entities"
	"github.com/granary-dev/granary/internal/kinds/app"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/persistence/entry"
)

// CheckApp returns an error unless an app exists.
func (s *Service) CheckApp(ctx context.Context, name string) error {
	_, err := s.Apps.LoadFresh(ctx, name)
	return err
}

// CheckEvent returns an error unless an app takes a type of event.
func (s *Service) CheckEvent(ctx context.Context, name, event string) error {
	_, err := s.NewBatch(ctx, name, event)
	if err != nil { // this node's copy may be older than the event
		_, err = s.freshBatch(ctx, name, event)
	}
	return err
}

func (s *Service) freshBatch(ctx context.Context, name, event string) (*Batch, error) {
	if _, err := s.Apps.LoadFresh(ctx, name); err != nil {
		return nil, err
	}
	return s.NewBatch(ctx, name, event)
}

// Deliver commits a subscription's events, with their fallback ids, and returns a result for each. An invalid event is
// rejected alone. Unless storedSince is 0, it also skips the events that were stored from that journal time on, whose
// ids the shards may have forgotten.
func (s *Service) Deliver(ctx context.Context, name, event string, events, ids []string, storedSince int64,
) ([]actors.Result, error) {
	b, err := s.freshBatch(ctx, name, event) // an old copy would let a deleted app consume the messages
	if err != nil {
		return nil, err
	}
	results := make([]actors.Result, len(events))
	var valid []int
	err = b.Add(ctx, events, func(i int) string { return ids[i] }, func(i int, _ plan.Row, fault *plan.FieldError) {
		if fault != nil {
			results[i] = actors.Result{Outcome: actors.Rejected, Reason: fault.Error()}
		} else {
			valid = append(valid, i)
		}
	})
	if err != nil {
		return nil, err
	}
	if storedSince != 0 {
		if err := b.routeRetries(ctx); err != nil {
			return nil, err
		}
		stored, err := s.findStored(ctx, b.events, storedSince)
		if err != nil {
			return nil, err
		}
		n := 0
		for i, e := range b.events {
			if p := stored[idOf(e)]; !p.IsZero() {
				results[valid[i]] = actors.Result{Outcome: actors.Folded, Duplicate: true, Position: p}
			} else {
				b.events[n], valid[n], n = e, valid[i], n+1
			}
		}
		b.events = b.events[:n]
	}
	b.Start(ctx, s.Grains.Router, true)
	_, _ = b.outcome(ctx) // its errors other than b.err are about single results
	if b.err != nil {
		return nil, b.err
	}
	for i, r := range b.results {
		results[valid[i]] = r
	}
	return results, nil
}

type eventID struct{ owner, source, id string }

func idOf(e actors.Event) eventID { return eventID{e.Key, e.Source, e.ID} }

// findStored returns the positions of the records that have the ids of some events, from a journal time on.
func (s *Service) findStored(ctx context.Context, events []actors.Event, since int64,
) (map[eventID]entry.Position, error) {
	stored, owners := map[eventID]entry.Position{}, map[string]*grains.Definition{}
	for _, e := range events {
		stored[idOf(e)], owners[e.Key] = entry.Position{}, e.Kind
	}
	for _, key := range slices.Sorted(maps.Keys(owners)) {
		for searched, to, more := 0, uint64(0), true; more && searched < entities.MaxSearched; {
			h := &actors.History{Kind: owners[key], Key: key, To: to, Limit: 1000, NewestFirst: true}
			err := s.Grains.Fetch(ctx, s.Grains.Table().Shard("", app.EntityKind, key), &actors.Read{History: h})
			if err != nil && answer.Of(err).Reason == answer.HistoryExpired {
				break
			} else if err != nil {
				return nil, err
			}
			searched, more = searched+len(h.Records), h.More
			for i := range h.Records {
				r := &h.Records[i]
				id := eventID{key, r.Source, string(r.ID)}
				if _, wanted := stored[id]; wanted && r.Time >= since {
					stored[id] = entry.Position{Lineage: h.Lineage, Index: r.Index, Ordinal: r.Ordinal}
				}
				to, more = r.Seq-1, more && r.Time >= since && r.Seq > 1
			}
		}
	}
	return stored, nil
}
