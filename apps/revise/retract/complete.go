package retract

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/cluster/routing/answer"
)

// addRechecks completes the provisional ones among some events.
func (r *retractor) addRechecks(ctx context.Context, events []*ownedEvent) error {
	var ids []entities.RecordID
	for _, e := range events {
		if e.Provisional {
			ids = append(ids, e.RecordID)
		}
	}
	found, err := eventlog.Join{}.Find(ctx, r.Grains, ids)
	if err != nil {
		return err
	}
	for _, e := range events {
		if whole := found[e.RecordID]; whole != nil && whole.Arrived == e.Arrived {
			e.Event = *whole
		}
		if e.Provisional {
			return answer.Outcome(actors.Unavailable, "an event still waits for the shard of its app; repeat the call")
		}
	}
	return nil
}

// addSupplied adds the values that backfills have supplied, because a removal must equal its sample.
func (r *retractor) addSupplied(ctx context.Context, events []*ownedEvent) error {
	var ids []entities.RecordID
	for _, e := range events {
		lacking := r.app.Lacking(e.Type, e.Values)
		if len(lacking) == 0 || e.rowLabel != nil {
			continue
		}
		for _, a := range lacking {
			if a.UnsuppliedFrom != 0 {
				return &answer.Refusal{Code: codes.FailedPrecondition, Reason: registry.BackfillRunning, Message: fmt.Sprintf(
					"the retraction is unfinished, because %s.%s is still being filled; repeat it afterwards (granary app "+
						"show %s)", a.Entity, a.Features[0], r.name)}
			}
		}
		ids = append(ids, e.RecordID)
	}
	join := eventlog.Join{NeedsSupplied: func(e *eventlog.Event) bool { return slices.Contains(ids, e.RecordID) }}
	found, err := join.Find(ctx, r.Grains, ids)
	for _, e := range events {
		if whole := found[e.RecordID]; whole != nil {
			e.Supplied = whole.Supplied
		}
	}
	return err
}
