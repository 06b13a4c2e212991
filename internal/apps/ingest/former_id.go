package ingest

import (
	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/internal/apps/capability"
	"github.com/granary-dev/granary/internal/apps/ordered"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
)

// fallbackID is an event's former id for as long as a node of the previous release may get its redelivery.
func (b *Batch) fallbackID(e *ordered.Event) string {
	if e.FormerID != "" && !b.can(capability.MessageIDs) {
		return e.FormerID
	}
	return e.FallbackID
}

// noteOtherID lets the event that was added last be a retry of one that is stored under its other fallback id.
func (b *Batch) noteOtherID(from *ordered.Event, row plan.Row) {
	if from.FormerID == "" || b.routed.ID(row) != "" {
		return
	}
	index, e := len(b.events)-1, *b.Last()
	if e.ID == from.FormerID { // another node may have seen the activation first
		e.ID = from.FallbackID
	} else {
		e.ID = from.FormerID
	}
	spread := xxhash.Sum64String(e.ID)
	e.Key = b.routed.OwnerKey(row, spread)
	b.former = append(b.former, possibleOwner{index, e.Key, e.ID})
	b.noteFormerOwners(index, &e, from.JSON, spread)
}
