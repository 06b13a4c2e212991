package backup

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"maps"
	"slices"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// A rewrite drops the redactions that it carries out. A replay of rewritten segments therefore has their state
// replacements, while the history of the earlier backup still has the originals. This file journals the differences
// between the two backups as new redactions.

// redactionBytes of replacements are collected before they are journaled.
const redactionBytes = 1 << 20

// redactor redacts one restored shard.
type redactor struct {
	*restoration
	x persistence.Rebuild
	// original is the shard of the earlier backup that has its history.
	original *Shard
	// found has the excerpts of the replacements, by grain.
	found   map[string][][]byte
	bytes   int
	builder entry.Builder
}

func (w *restoration) repeatRedactions(ctx context.Context) error {
	if w.base == nil || w.target.Version < redactionVersion {
		return nil
	}
	w.begin("repeating redactions", len(w.shards))
	for _, x := range w.shards {
		s, r := w.target.shard(x.Lineage()), &redactor{restoration: w, x: x, found: map[string][][]byte{}}
		ancestor := s
		for w.base.shard(ancestor.ID) == nil {
			ancestor = w.target.shard(ancestor.Parent)
		}
		r.original = w.base.shard(ancestor.ID)
		for _, seg := range s.Segments {
			isSame := func(old Segment) bool { return old.stored().Name == seg.stored().Name }
			if seg.First > r.original.End.Index || slices.ContainsFunc(r.original.Segments, isSame) {
				continue
			}
			if err := r.compare(ctx, s, seg.First, min(seg.Last, r.original.End.Index)); err != nil {
				return err
			}
		}
		if err := r.flush(); err != nil {
			return err
		}
		w.advance(1, 0)
	}
	return nil
}

// compare finds the replaced records from one index to another.
func (r *redactor) compare(ctx context.Context, s *Shard, first, last uint64) error {
	var failed error
	next, stop := iter.Pull2(func(yield func(entry.Position, *entry.Record) bool) {
		failed = r.retained(ctx, r.base, r.original, entry.Position{Index: first},
			func(index uint64, rec *entry.Record, _ bool) error {
				if !yield(entry.Position{Index: index, Ordinal: rec.Ordinal}, rec) {
					return errStop
				}
				return nil
			})
	})
	defer stop()
	var at entry.Position
	var original *entry.Record
	err := r.retained(ctx, r.target, s, entry.Position{Index: first}, func(index uint64, rec *entry.Record, _ bool) error {
		if index > last {
			return errStop
		} else if !rec.Has(entry.ExtensionRedacted) {
			return nil
		}
		want := entry.Position{Index: index, Ordinal: rec.Ordinal}
		for more := true; more && at.Less(want); {
			at, original, more = next()
		}
		if at != want {
			return failed
		}
		return r.add(index, *original, rec)
	})
	return errors.Join(err, failed)
}

func (r *redactor) add(index uint64, original entry.Record, with *entry.Record) error {
	grain := persistence.AppendGrain(nil, "", with.Kind, with.Key)
	if !r.replaced[grainOf(with)] && !with.Stateless() && r.x.Splits.Owns(grain) {
		return nil // its redaction follows the cut, and the repeated erasure finds the state by the originals
	}
	original.MarkRedacted()
	excerpt := r.builder.AppendExcerpt(nil, index, *with)
	if original.Type != with.Type || bytes.Equal(excerpt, r.builder.AppendExcerpt(nil, index, original)) {
		return nil
	}
	r.found[string(grain)] = append(r.found[string(grain)], excerpt)
	r.bytes += len(excerpt)
	if r.bytes < redactionBytes {
		return nil
	}
	return r.flush()
}

func (r *redactor) flush() error {
	for _, grain := range slices.Sorted(maps.Keys(r.found)) {
		err := appendEntry(r.x, func(b *entry.Builder, _ uint64) (err error) {
			records := make([]entry.Placed, len(r.found[grain]))
			for i := 0; err == nil && i < len(records); i++ {
				records[i], err = entry.ReadExcerpt(r.found[grain][i])
			}
			b.Append(&entry.Record{Type: entry.Redaction, Kind: records[0].Kind, Key: records[0].Key, Time: r.x.LastTime(),
				Reason: erasedReason, Payload: entry.AppendPlaced(nil, records)})
			return err
		})
		if err != nil {
			return err
		}
	}
	clear(r.found)
	r.bytes = 0
	return nil
}
