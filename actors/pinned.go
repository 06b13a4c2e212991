package actors

import (
	"errors"
	"fmt"
	"slices"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

func (s *Shard) belowFloor(index uint64) bool { return index <= s.index.Floor().Index }

func archived(err error) bool { return errors.Is(err, persistence.ErrBelowFloor) }

// folderOf returns a folder for the current state of a grain. It reads uncommitted, applied and pinned records.
func (s *Shard) folderOf(a *activation) folder {
	applied := s.index.GrainFetch(a.grain())
	fetch := func(index uint64) (*entry.Directory, error) {
		if index <= s.Applied() {
			return applied(index)
		}
		return s.fetch(index)
	}
	return folder{shard: s, kind: a.kind, key: a.keyBytes, fetch: fetch, live: true}
}

// place finds the ordinal of a grain's last record, unless it is known.
func (s *Shard) place(a *activation) (err error) {
	switch {
	case a.placed || a.seq == 0:
		return nil
	case s.belowFloor(a.last):
		a.ordinal, err = s.index.LastOrdinal(a.grain(), a.seq)
	default:
		var last []HistoryRecord
		f := s.folderOf(a)
		if last, err = f.tail(a.last, a.seq-1, a.seq); err == nil {
			a.ordinal = last[0].Ordinal
		}
	}
	if a.placed = err == nil; err != nil {
		return failf(Corrupt, "shard %d: %v: %w", s.cfg.Shard, a.name, err)
	}
	return nil
}

// receipts caches the receipts of one entry for the duplicates of a batch.
type receipts struct {
	index uint64
	all   []persistence.Receipt
}

func (c *receipts) load(x *persistence.Index, link *Link, index uint64) (err error) {
	switch {
	case c.index == index:
	case link != nil:
		c.all, err = x.ProducerReceipts(link.Producer, index)
	default:
		c.all, err = x.IDReceipts(index)
	}
	if c.index = index; err != nil {
		c.index = 0
	}
	return err
}

// firstFromReceipt is [first] for an event below the floor.
func (s *Shard) firstFromReceipt(b *Batch, d duplicate, cache *receipts) error {
	e, r := &b.Events[d.event], &b.Results[d.event]
	if err := cache.load(s.index, b.Link, d.index); err != nil {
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
	if !d.found && !slices.ContainsFunc(e.Type.Names(), same) {
		*r = Result{Outcome: Conflict, Deduplicated: true,
			Reason: fmt.Sprintf("sequence %d was already published with a different grain or body", e.Sequence)}
		return nil
	}
	rec := &entry.Record{Type: c.Type, Ordinal: c.Ordinal, Seq: c.Seq}
	if c.Detailed {
		detail, index, err := s.index.Outcome(persistence.AppendGrain(nil, "", e.Kind.Name, e.Key), c.Seq)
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
