package persistence

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/granary-dev/granary/internal/entry"
)

// Marks that lost segments leave in a manifest.
const (
	// erasedMark is the index up to which erasures are complete except in lost segments.
	erasedMark = "erased"
	// abandonedMark is the last index of an abandoned segment. Its name has the first index and the times.
	abandonedMark   = abandonedPrefix + "%d/%d/%d"
	abandonedPrefix = "abandoned/"
)

// ErasedIntact returns the index up to which journaled erasures have left all segments that are not lost. Those after
// ErasedThrough stay pending, so that they hide and later erase the records of a segment that returns.
func (m Manifest) ErasedIntact() uint64 { return max(m.ErasedThrough, m.Marks[erasedMark]) }

// DeferErasures returns the change that raises [Manifest.ErasedIntact].
func (m Manifest) DeferErasures(through uint64) entry.ManifestChange {
	return entry.ManifestChange{Version: m.Version, Marks: map[string]uint64{erasedMark: through}}
}

// Abandon returns the change that removes a segment without replacing it.
func (m Manifest) Abandon(s entry.Segment) entry.ManifestChange {
	return entry.ManifestChange{Version: m.Version, Remove: []string{s.Name},
		Marks: map[string]uint64{fmt.Sprintf(abandonedMark, s.First, s.MinTime, s.MaxTime): s.Last}}
}

// Abandoned returns the indexes and times of the abandoned segments, in index order.
func (m Manifest) Abandoned() (gaps []entry.Segment) {
	for name, last := range m.Marks {
		if !strings.HasPrefix(name, abandonedPrefix) {
			continue
		}
		s := entry.Segment{Last: last}
		if _, err := fmt.Sscanf(name, abandonedMark, &s.First, &s.MinTime, &s.MaxTime); err == nil {
			gaps = append(gaps, s)
		}
	}
	slices.SortFunc(gaps, func(a, b entry.Segment) int { return cmp.Compare(a.First, b.First) })
	return gaps
}

// abandonedAt returns the abandoned segment that had an index.
func (m Manifest) abandonedAt(index uint64) (entry.Segment, bool) {
	gaps := m.Abandoned()
	if i := segmentAt(gaps, index); i < len(gaps) && gaps[i].First <= index {
		return gaps[i], true
	}
	return entry.Segment{}, false
}

// CountErasures counts, each up to a limit, a shard's pending erasures up to an index and after it. It is safe for
// concurrent use.
func (s *Store) CountErasures(shard, index, limit uint64) (upto, after uint64, err error) {
	count := func(from uint64, n *uint64, below []byte) error {
		return scanFrom(s.db, append(key(shard, keyErasure), erasureByIndex), bigEndian(from), func(k, _ []byte) error {
			if *n >= limit || below != nil && slices.Compare(k, below) >= 0 {
				return errStop
			}
			*n++
			return nil
		})
	}
	err = cmp.Or(count(0, &upto, bigEndian(index+1)), count(index+1, &after, nil))
	return upto, after, err
}

// EachHead calls fn with each grain, in the form of [AppendGrain], as of the shard's last checkpoint. It is safe for
// concurrent use.
func (s *Store) EachHead(ctx context.Context, shard uint64, fn func(grain []byte, h Head)) error {
	return scan(s.db, key(shard, keyHead), func(grain, v []byte) error {
		h, _, err := decodeHead(v)
		if err == nil {
			fn(grain, h)
		}
		return cmp.Or(err, ctx.Err())
	})
}
