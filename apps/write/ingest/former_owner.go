package ingest

import (
	"context"

	"github.com/granary-dev/granary/actors"
)

// possibleOwner is a grain in which some version may have stored the event with an index.
type possibleOwner struct {
	event int
	key   string
	// id is the id that the event would have there.
	id string
}

// noteFormerOwners takes an event with its index, and its text as it was sent.
func (b *Batch) noteFormerOwners(index int, e *actors.Event, json string, spread uint64) {
	if e.ID == "" || len(b.loaded.State.FormerOwners) == 0 {
		return
	}
	now := b.service.Apps.Now().UnixMicro()
	for _, key := range b.loaded.FormerOwnerKeys(b.routed.Name, json, spread, e.Time/1000, now) {
		if key != e.Key {
			b.former = append(b.former, possibleOwner{index, key, e.ID})
		}
	}
}

// routeRetries addresses each event whose id a former owner remembers to that owner, which answers it as a retry.
func (b *Batch) routeRetries(ctx context.Context) error {
	knowing, err := b.knowing(ctx, b.former)
	for _, o := range knowing {
		b.events[o.event].Key = o.key
		b.events[o.event].ID = o.id
	}
	b.former = nil
	return err
}

// knowing returns those among some owners that remember the id of their event, in order.
func (b *Batch) knowing(ctx context.Context, owners []possibleOwner) ([]possibleOwner, error) {
	return known(ctx, b.service, owners, func(o possibleOwner) eventID {
		return eventID{o.key, b.events[o.event].Source, o.id}
	})
}
