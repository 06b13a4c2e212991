package persistence

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"

	"github.com/cockroachdb/pebble/v2"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/pebbledb"
	"github.com/granary-dev/granary/persistence/segment"
)

var (
	// ErrArchiveUnavailable is the cause of a read that may succeed when the archive is reachable again.
	ErrArchiveUnavailable = archive.ErrUnavailable
	// ErrSegmentMissing is the cause of a read of a segment that is not in the archive.
	ErrSegmentMissing = archive.ErrNotFound

	errNoSegment = fmt.Errorf("%w: the manifest has no segment for it", entry.ErrCorrupt)
)

// archiveTier is where a store reads the segments that its manifests name.
type archiveTier struct {
	objects archive.Store
	cache   *segment.Cache
}

// SetArchive sets the source of sealed history. cache may be nil.
func (s *Store) SetArchive(objects archive.Store, cache *segment.Cache) {
	s.archive.Store(&archiveTier{objects, cache})
}

// RequireRowSegments makes releases that cannot read segments of format 2 refuse the store.
func (s *Store) RequireRowSegments() error { return s.raiseFormat(rowSegmentFormat) }

func (s *Store) openSegment(ctx context.Context, info entry.Segment) (*segment.Reader, error) {
	tier := s.archive.Load()
	if tier == nil {
		return nil, fmt.Errorf("%w: none is configured for segment %s", ErrArchiveUnavailable, info.Name)
	}
	r, err := segment.Open(ctx, tier.objects, segment.Info(info), tier.cache)
	if err == nil && (r.Info().First != info.First || r.Info().Last != info.Last) {
		err = &segment.DamageError{Object: info.Name, Err: errors.New("its indexes differ from the manifest")}
	}
	return r, err
}

// segmentAt returns the position of the first segment that ends at or after an index.
func segmentAt(segments []entry.Segment, index uint64) int {
	return sort.Search(len(segments), func(i int) bool { return segments[i].Last >= index })
}

// superseded reports whether an error is about a segment that is no longer listed. Readers do not pin segments: they
// start over when one is rewritten and collected under them.
func superseded(err error, current []entry.Segment) bool {
	var damaged *segment.DamageError
	return errors.As(err, &damaged) &&
		!slices.ContainsFunc(current, func(s entry.Segment) bool { return s.Name == damaged.Object })
}

// findSegment returns the listed segment that holds an index. It fails with errNoSegment in a gap.
func findSegment(db pebbledb.Reader, shard, index uint64) (s entry.Segment, err error) {
	it, err := db.NewIter(&pebble.IterOptions{LowerBound: segmentKey(shard, 0), UpperBound: segmentKey(shard, index+1)})
	if err != nil {
		return s, damage(err)
	}
	defer it.Close()
	if it.Last() {
		s, err = entry.ReadSegment(bytes.Clone(it.Value()))
	}
	if err = cmp.Or(damage(it.Error()), err); err == nil && s.Last < index {
		err = errNoSegment
	}
	return s, err
}

// scanSegment reads the wanted entries of a segment after a place, up to an index.
func (s *Store) scanSegment(ctx context.Context, info entry.Segment, after Place, upto uint64, maxBytes int,
	filter Filter, pending pendingErasures,
) (entries []*entry.Reader, _ Place, _ error) {
	upto = min(upto, info.Last)
	r, err := s.openSegment(ctx, info)
	if err != nil {
		return nil, after, err
	}
	wanted, err := wantedBlocks(ctx, r, filter)
	if err != nil {
		return nil, after, err
	}
	for n := r.BlockOf(after.Index + 1); after.Index < upto && maxBytes > 0; n++ {
		b := &r.Blocks()[n]
		tombstones, err := pending.wantedIn(b, filter)
		if err != nil {
			return entries, after, err
		}
		selection := filter.selection()
		if tombstones {
			wanted[n] = true
			selection.Stream = ""
		}
		if !wanted[n] && b.Last <= upto && after.Data != AnyData {
			after.Index, after.Data = b.Last, cmp.Or(b.LastData, after.Data)
			continue
		}
		block, err := r.ReadBlock(ctx, n, selection)
		if err != nil {
			return entries, after, err
		}
		for ; after.Index < min(b.Last, upto) && maxBytes > 0; after.Index++ {
			if e := &block[after.Index+1-b.First]; e.HasRecords() {
				reader, err := entry.Open(e.Data)
				if err != nil {
					return entries, after, err
				}
				entries, after.Data = append(entries, reader), e.Index
				maxBytes -= len(e.Data)
			}
		}
	}
	return entries, after, nil
}
