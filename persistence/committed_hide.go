package persistence

import (
	"bytes"
	"math"
	"slices"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/pebbledb"
	"github.com/granary-dev/granary/persistence/segment"
)

// DeletedByTurn is the reason of a tombstone that a handler asked for. The record of that turn is in the same entry.
const DeletedByTurn = "deleted by its handler"

// hider removes what is still stored but must no longer be read. Every reader of a kind or stream passes through it.
type hider struct {
	filter  Filter
	deleted deletedGrains

	record  entry.Record
	builder entry.Builder
}

// hide replaces the records of deleted grains with placeholders, as their erasure will. Until then, readers of a kind
// keep the tombstone and readers of a stream the messages of the deleting turn, so that both learn of the deletion.
func hide(db pebbledb.Reader, shard uint64, filter Filter, entries []*entry.Reader) error {
	if len(entries) == 0 || filter.Kind == "" && filter.Stream == "" {
		return nil
	}
	if pending, err := hasErasures(db, shard, filter.Kind); !pending || err != nil {
		return err
	}
	h := hider{filter: filter, deleted: newDeletedGrains(db, shard)}
	if err := h.preload(entries); err != nil {
		return err
	}
	for _, r := range entries {
		if err := h.hideIn(r); err != nil {
			return err
		}
	}
	return nil
}

// preload reads the pending erasures of the filter's kind at once, which saves a lookup for each grain. It gives up if
// there are more of them than the entries are likely to have records.
func (h *hider) preload(entries []*entry.Reader) error {
	const recordBytes = 128
	if h.filter.Kind == "" {
		return nil
	}
	limit := 0
	for _, r := range entries {
		limit += r.Size() / recordBytes
	}
	return h.deleted.preload(h.filter.Kind, limit)
}

// hasErasures reports whether a grain of a kind, or of any kind for "", awaits its erasure.
func hasErasures(db pebbledb.Reader, shard uint64, kind string) (pending bool, err error) {
	found := func(_, _ []byte) error {
		pending = true
		return errStop
	}
	if kind != "" {
		err = scan(db, erasureGrainKey(shard, AppendGrain(nil, "", kind, "")), found)
		return pending, err
	}
	m, err := loadManifestHeader(db, shard)
	if err != nil {
		return false, err
	}
	return pendingErasures{db: db, shard: shard, completed: m.ErasedThrough}.between(0, math.MaxUint64)
}

func (h *hider) hideIn(r *entry.Reader) error {
	ordinals, err := h.hidden(*r)
	if len(ordinals) == 0 || err != nil {
		return err
	}
	e := segment.Entry{Index: r.Header.Index, Data: r.Data()}
	_, err = e.Rewrite(&h.builder, func(_ uint64, record *entry.Record) segment.Action {
		if _, hidden := slices.BinarySearch(ordinals, record.Ordinal); hidden {
			return segment.Drop
		}
		return segment.Keep
	})
	if err != nil {
		return err
	}
	return r.Reset(e.Data)
}

// hidden returns the ordinals of the records to hide, in order. It consumes a copy of the reader.
func (h *hider) hidden(r entry.Reader) (ordinals []uint32, _ error) {
	record := &h.record
	var lastKey []byte // of the last hidden record
	var lastKind string
	var lastSeq uint64
	for {
		if more, err := h.next(&r); !more || err != nil {
			return ordinals, err
		}
		if record.Type == entry.Tombstone {
			follows := record.Seq == lastSeq+1 && record.Kind == lastKind && bytes.Equal(record.Key, lastKey)
			if h.filter.Stream != "" && follows && string(record.Reason) == DeletedByTurn {
				ordinals = ordinals[:len(ordinals)-1]
			}
			continue
		}
		if hides, err := h.hides(r.Header.Index, record); err != nil {
			return nil, err
		} else if hides {
			ordinals = append(ordinals, record.Ordinal)
			lastKind, lastKey, lastSeq = record.Kind, record.Key, record.Seq
		}
	}
}

func (h *hider) next(r *entry.Reader) (bool, error) {
	if h.filter.Kind != "" {
		return r.NextOf(h.filter.Kind, &h.record)
	}
	return r.Next(&h.record)
}

// hides decides about a record of the filter's kind, or of any kind for a stream.
func (h *hider) hides(index uint64, r *entry.Record) (bool, error) {
	publishes := func(e entry.Effect) bool { return e.Stream == h.filter.Stream }
	if h.filter.Stream != "" && !slices.ContainsFunc(r.Effects, publishes) {
		return false, nil
	}
	through, err := h.deleted.through(r.Tenant, r.Kind, r.Key)
	return index <= through, err
}
