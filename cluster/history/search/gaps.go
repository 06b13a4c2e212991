package search

import (
	"maps"
	"slices"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/journal"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// minGapBytes of entries cost more than the further request that skipping them takes.
const minGapBytes = 128 << 10

// Gaps has the ranges of the journals in which a search has found none of some watched needles, so that later searches
// for those can skip them.
//
// Only a redaction can copy data from elsewhere into a committed entry. A search therefore reads all of a shard that
// has redacted anything since its gaps were found.
type Gaps struct {
	// watched is sorted.
	watched []string
	shards  map[uint64]*shardGaps
}

type shardGaps struct {
	// applied is the shard's index before the first gap was read.
	applied uint64
	all     []*scanv1.SearchGap
}

// NewGaps returns empty gaps.
func NewGaps(watched [][]byte) *Gaps {
	return &Gaps{watched: slices.Sorted(maps.Keys(setOf(watched))), shards: map[uint64]*shardGaps{}}
}

// WatchOnly stops watching all other needles.
func (g *Gaps) WatchOnly(needles [][]byte) {
	kept := setOf(needles)
	g.watched = slices.DeleteFunc(g.watched, func(needle string) bool { return !kept[needle] })
}

func setOf(needles [][]byte) map[string]bool {
	set := make(map[string]bool, len(needles))
	for _, needle := range needles {
		set[string(needle)] = true
	}
	return set
}

// needles accepts nil.
func (g *Gaps) needles() (all [][]byte) {
	for i := 0; g != nil && i < len(g.watched); i++ {
		all = append(all, []byte(g.watched[i]))
	}
	return all
}

// add takes the next page of a shard.
func (g *Gaps) add(shard uint64, page *scanv1.SearchPage) {
	if g.shards[shard] == nil {
		g.shards[shard] = &shardGaps{applied: page.Applied}
	}
	s := g.shards[shard]
	for _, gap := range page.Gaps {
		if n := len(s.all); n > 0 && s.all[n-1].Last == gap.After {
			gap.After, s.all = s.all[n-1].After, s.all[:n-1]
		}
		s.all = append(s.all, gap)
	}
}

// of returns each shard's gaps, or none unless all of some needles were watched. It accepts nil.
func (g *Gaps) of(needles [][]byte) map[uint64]*shardGaps {
	isNew := func(needle []byte) bool {
		_, found := slices.BinarySearch(g.watched, string(needle))
		return !found
	}
	if g == nil || slices.ContainsFunc(needles, isNew) {
		return nil
	}
	return maps.Clone(g.shards)
}

// narrow moves a request past the gap at which it starts, and ends it at the next. It accepts nil.
func (s *shardGaps) narrow(req *scanv1.SearchRequest) {
	if s == nil {
		return
	}
	if req.Index == 0 { // the searcher's own redactions follow its first page
		req.RedactedAfter = s.applied
	}
	for _, gap := range s.all {
		if gap.After > req.Index {
			req.End = gap.After
			return
		}
		if gap.Last > req.Index {
			req.Index, req.Data = gap.Last, gap.Data
		}
	}
}

// gapFinder finds the gaps of one page. It keeps those at both ends, however short, because they may join others.
type gapFinder struct {
	matcher *matcher
	found   []*scanv1.SearchGap
	hasHit  bool
	// The open gap starts after one entry, and ends with another. It is empty if it has no bytes.
	after, last uint64
	bytes       int
}

// add takes the next data entry, and reports whether it may have a needle.
func (f *gapFinder) add(e *entry.Reader) (hit bool, err error) {
	hit = f.matcher.matches(e.Data())
	if !hit && e.Size() >= chunkedBytes {
		hit, err = hasChunks(e)
	}
	if !hit {
		f.last, f.bytes = e.Header.Index, f.bytes+e.Size()
		return false, err
	}
	if f.bytes >= minGapBytes || f.bytes > 0 && !f.hasHit {
		f.found = append(f.found, &scanv1.SearchGap{After: f.after, Last: f.last, Data: f.last})
	}
	f.hasHit, f.after, f.bytes = true, e.Header.Index, 0
	return true, err
}

// hasChunks reports whether an entry has a snapshot of several chunks.
func hasChunks(e *entry.Reader) (bool, error) {
	for r, err := range journal.Records(e) {
		if err != nil || r.Snapshot.Chunks > 1 {
			return true, err
		}
	}
	return false, nil
}

// finish takes the end of the page.
func (f *gapFinder) finish(end persistence.Place) []*scanv1.SearchGap {
	if end.Index <= f.after {
		return f.found
	}
	return append(f.found, &scanv1.SearchGap{After: f.after, Last: end.Index, Data: end.Data})
}
