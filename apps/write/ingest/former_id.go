package ingest

import (
	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/messaging/ordered"
)

// noteOtherID lets the event that was added last be a retry of one that is stored under its former id.
func (b *Batch) noteOtherID(from *ordered.Event, row plan.Row) {
	if from.FormerID == "" || b.routed.ID(row) != "" {
		return
	}
	index, e := len(b.events)-1, *b.Last()
	e.ID = from.FormerID
	spread := xxhash.Sum64String(e.ID)
	e.Key = b.routed.OwnerKey(row, spread)
	b.former = append(b.former, possibleOwner{index, e.Key, e.ID})
	b.noteFormerOwners(index, &e, from.JSON, spread)
}
