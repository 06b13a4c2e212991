package persistence

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/journal"
	"github.com/granary-dev/granary/persistence/pebbledb"
	"github.com/granary-dev/granary/persistence/segment"
)

// Place is a moment of a shard's journal: behind entry Index. Data is the last data entry up to there that has effect, 0
// where there is none; the next one names it.
type Place struct{ Lineage, Index, Data uint64 }

// AnyData is the Data of a place that a reader does not know. The next data entry is taken to follow it.
const AnyData = journal.AnyData

// EntryError tells which entry of the log could not be read.
type EntryError struct {
	Shard, Index uint64
	Err          error
}

// Error names the shard and the index.
func (e *EntryError) Error() string {
	return fmt.Sprintf("shard %d index %d: %v", e.Shard, e.Index, e.Err)
}

// Unwrap returns the cause.
func (e *EntryError) Unwrap() error { return e.Err }

// Committed reads the data entries behind a place up to index upto, which must be committed, and leaves out those that
// are fenced off. It stops early when it has read maxBytes, but not before the first entry, and returns the place behind
// the last one it looked at. An entry that is not there or cannot be read is an [EntryError]; those before it are returned
// with it. It may be called from any goroutine: entries do not change once they are committed.
func (s *Store) Committed(shard uint64, after Place, upto uint64, maxBytes int) (entries []*entry.Reader, behind Place, err error) {
	return s.ReadCommitted(context.Background(), shard, after, upto, maxBytes, Filter{})
}

// ReadCommitted is [Store.Committed] with a filter. Below the floor it reads at most one segment, and may advance
// without returning an entry.
func (s *Store) ReadCommitted(ctx context.Context, shard uint64, after Place, upto uint64, maxBytes int, filter Filter,
) ([]*entry.Reader, Place, error) {
	for after.Index < upto {
		entries, behind, err := s.readCommitted(ctx, shard, after, upto, maxBytes, filter)
		if err == nil {
			return entries, behind, nil
		}
		if m, lookup := s.Manifest(shard); lookup != nil || !superseded(err, m.Segments) {
			return entries, behind, &EntryError{Shard: shard, Index: behind.Index + 1, Err: err}
		}
	}
	return nil, after, nil
}

// Store returns the store of the index, whose committed entries other goroutines may read.
func (x *Index) Store() *Store { return x.store }

var logRevisions atomic.Uint64

// LogRevision is a key for caches of what is derived from the committed entries above the floor. While it stays the
// same, their records can only be hidden, and not replaced. No other index of this process has the same one.
func (x *Index) LogRevision() uint64 {
	if x.logRevision == 0 {
		x.logRevision = logRevisions.Add(1)
	}
	return x.logRevision
}

func (s *Store) readCommitted(ctx context.Context, shard uint64, after Place, upto uint64, maxBytes int, filter Filter,
) (entries []*entry.Reader, behind Place, err error) {
	db := s.db.NewSnapshot() // the log, the manifest and the pending erasures must be of one moment
	defer db.Close()
	// The log below the floor may still have records that are erased or expired.
	loadStart := loadFloor
	if filter.isZero() {
		loadStart = loadTruncated
	}
	start, err := loadStart(db, shard)
	switch {
	case err != nil:
		return nil, after, err
	case after.Index < start.Index:
		entries, behind, err = s.scanArchive(ctx, db, shard, after, min(upto, start.Index), maxBytes, filter)
		if behind.Index == start.Index {
			behind.Data = start.Data
		}
	default:
		if after.Index == start.Index && start.Index > 0 {
			after.Data = start.Data
		}
		behind, err = s.scanLog(db, shard, after, upto, maxBytes, func(_ segment.Entry, r *entry.Reader) error {
			if r == nil {
				return nil
			}
			entries = append(entries, r)
			return r.Reset(bytes.Clone(r.Data()))
		})
	}
	if err := errors.Join(replaceRedacted(db, shard, filter, entries), hide(db, shard, filter, entries)); err != nil {
		return nil, after, err
	}
	// Replacing or deleting the replica removes its keys from open snapshots too.
	if again, _ := loadStart(db, shard); again != start {
		return nil, after, fmt.Errorf("%w: the replica was replaced during the read", ErrArchiveUnavailable)
	}
	return entries, behind, err
}

func (s *Store) scanArchive(ctx context.Context, db pebbledb.Reader, shard uint64, after Place, upto uint64,
	maxBytes int, filter Filter,
) ([]*entry.Reader, Place, error) {
	m, err := loadManifestHeader(db, shard)
	if err != nil {
		return nil, after, err
	}
	if through := filter.expiredIn(m); after.Index < through {
		return nil, after, &ExpiredError{Through: through}
	}
	lineageOf, err := s.Lineages(shard, after)
	if err != nil {
		return nil, after, err
	}
	var entries []*entry.Reader
	behind := after
	info, err := findSegment(db, shard, after.Index+1)
	skip := func(gone entry.Segment) { behind, err = Place{Index: min(gone.Last, upto), Data: AnyData}, nil }
	if err == nil && filter.Spans != nil && info.MaxTime < filter.NotBefore { // a scan does not need its place's Data
		skip(info)
	} else if err == nil {
		pending := pendingErasures{db: db, shard: shard, completed: m.ErasedThrough}
		entries, behind, err = s.scanSegment(ctx, info, after, upto, maxBytes, filter, pending)
		if errors.Is(err, entry.ErrCorrupt) && info.MaxTime < filter.NotBefore {
			skip(info)
		}
	} else if gap, ok := m.abandonedAt(after.Index + 1); ok {
		if err = (&ExpiredError{Through: gap.Last}); filter.Retained || gap.MaxTime < filter.NotBefore {
			skip(gap)
		}
	}
	behind.Lineage = lineageOf(behind.Index + 1)
	return entries, behind, err
}

// WriteSegment adds the entries of the local log after a place to a segment, up to the committed index upto. It stops
// after maxBytes and returns the place that it reached. It may be called from any goroutine.
func (s *Store) WriteSegment(w *segment.Writer, shard uint64, after Place, upto uint64, maxBytes int) (Place, error) {
	behind, err := s.scanLog(s.db, shard, after, upto, maxBytes, func(e segment.Entry, r *entry.Reader) error {
		if e.HasRecords() && r == nil {
			e.Data = nil // fenced
		}
		return w.Add(e)
	})
	if err != nil {
		err = &EntryError{Shard: shard, Index: behind.Index + 1, Err: err}
	}
	return behind, err
}

// scanLog visits committed entries of the local log. The reader is nil for an entry without effect. Its data is
// valid only during the visit.
func (s *Store) scanLog(db pebbledb.Reader, shard uint64, after Place, upto uint64, maxBytes int,
	visit func(segment.Entry, *entry.Reader) error,
) (Place, error) {
	if after.Index >= upto {
		return after, nil
	}
	it, err := db.NewIter(&pebble.IterOptions{
		LowerBound: logKey(nil, shard, after.Index+1), UpperBound: logKey(nil, shard, upto+1),
	})
	if err != nil {
		return after, damage(err)
	}
	defer it.Close()
	lineageOf, err := s.Lineages(shard, after)
	if err != nil {
		return after, err
	}
	chain := journal.Chain{Data: after.Data, LineageOf: lineageOf}
	for ok := it.First(); ok && maxBytes > 0; ok = it.Next() {
		index := after.Index + 1
		if binary.BigEndian.Uint64(it.Key()[9:]) != index {
			break
		}
		v, err := it.ValueAndErr()
		if err != nil {
			return after, damage(err)
		}
		maxBytes -= len(v)
		after.Lineage = lineageOf(index)
		term, typ, data, err := entry.Frame(shard, index, v)
		if err != nil {
			return after, err
		}
		r, err := chain.Open(index, term, raftpb.EntryType(typ), data)
		if err == nil {
			err = visit(segment.Entry{Index: index, Term: term, Type: typ, Data: data}, r)
		}
		if err != nil {
			return after, err
		}
		after = Place{Lineage: lineageOf(index + 1), Index: index, Data: chain.Data}
	}
	if err := it.Error(); err != nil {
		return after, damage(err)
	}
	if after.Index < upto && maxBytes > 0 {
		return after, fmt.Errorf("%w: not in the log", entry.ErrCorrupt)
	}
	return after, nil
}

// Lineages returns the lineage of each index of a shard. A shard without a parent has that of the known place.
func (s *Store) Lineages(shard uint64, known Place) (func(index uint64) uint64, error) {
	from, err := s.loadDescent(shard)
	newest := known.Lineage
	if len(from.before) > 0 {
		newest = shard
	}
	return func(index uint64) uint64 { return from.lineageOf(index, newest) }, err
}
