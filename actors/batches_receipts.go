package actors

import (
	"fmt"
	"slices"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// receipts caches the receipts of one entry for the duplicates of a batch.
type receipts struct {
	index uint64
	all   []persistence.Receipt
}

func (c *receipts) load(x *persistence.Index, link *Link, index uint64) (err error) {
	switch {
	case c.index == index:
	case link != nil:
		c.all, err = x.Receipts.OfProducer(link.Producer, index)
	default:
		c.all, err = x.Receipts.OfIDs(index)
	}
	if c.index = index; err != nil {
		c.index = 0
	}
	return err
}

// firstFromReceipt is [first] for an event below the floor.
func (bs *batches) firstFromReceipt(b *Batch, d duplicate, cache *receipts) error {
	e, r := &b.Events[d.event], &b.Results[d.event]
	if err := cache.load(bs.index, b.Link, d.index); err != nil {
		return err
	}
	i := slices.IndexFunc(cache.all, func(c persistence.Receipt) bool {
		return d.found && c.Ordinal == d.ordinal || !d.found && c.Sequence == e.Sequence
	})
	if i < 0 {
		if !d.found && len(cache.all) > 0 { // otherwise the receipt expired while the batch waited
			*r = neverHere(e.Sequence)
		}
		return nil
	}
	c := cache.all[i]
	same := func(name string) bool { return persistence.EventCheck([]byte(e.Key), name, e.Payload) == c.Check }
	if !d.found && c.Check != 0 && !slices.ContainsFunc(e.Type.Names(), same) {
		*r = Result{Outcome: Conflict, Deduplicated: true,
			Reason: fmt.Sprintf("sequence %d was already published with a different grain or body", e.Sequence)}
		return nil
	}
	rec := &entry.Record{Type: c.Type, Ordinal: c.Ordinal, Seq: c.Seq}
	if c.Detailed {
		detail, index, err := bs.index.Receipts.Outcome(persistence.AppendGrain(nil, "", e.Kind.Name, e.Key), c.Seq)
		if err != nil {
			return err
		}
		if index == d.index { // after a deletion, the seq may belong to another event
			rec = detail
		}
	}
	r.repeat(b, e.Kind, d.index, rec)
	return nil
}
