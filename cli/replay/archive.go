package replay

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/archive/layout"
	"github.com/granary-dev/granary/persistence/segment"
)

// Archive reads the segments in a shared archive. It has no manifest, so it relies on this: every segment
// holds committed entries, and of two with the same index the later version has more expired or erased.
type Archive struct {
	store archive.Store
	// written has the segments that each shard wrote, latest version first.
	written map[uint64][]*object
}

type object struct {
	version uint64
	info    segment.Info // only the name and size until it is opened
}

// extent is the entries First to Last of a segment.
type extent struct {
	segment.Info
	first, last uint64
}

// OpenArchive lists a store that holds one cluster's segments, under its prefix or at the top.
func OpenArchive(ctx context.Context, store archive.Store) (*Archive, error) {
	objects, err := store.List(ctx, "")
	if err != nil {
		return nil, err
	}
	a := &Archive{store: store, written: map[uint64][]*object{}}
	clusters := map[string]bool{}
	for _, o := range objects {
		name, ok := layout.Parse(o.Name)
		if !ok {
			name, ok = layout.Parse("./" + o.Name)
		}
		if ok && name.Shard > 0 {
			clusters[name.Namespace] = true
			found := &object{name.Version, segment.Info{Name: o.Name, Size: o.Size}}
			a.written[name.Shard] = append(a.written[name.Shard], found)
		}
	}
	if len(clusters) == 0 {
		return nil, fmt.Errorf("%v holds no sealed history", store)
	}
	if len(clusters) > 1 {
		return nil, fmt.Errorf("%v holds the history of several clusters; add one of these to the URL's path: %s",
			store, strings.Join(slices.Sorted(maps.Keys(clusters)), ", "))
	}
	for _, all := range a.written {
		slices.SortStableFunc(all, func(x, y *object) int { return cmp.Compare(y.version, x.version) })
	}
	return a, nil
}

// open takes the checksum from the end of the segment itself. Every section is still checked.
func (a *Archive) open(ctx context.Context, o *object) (*segment.Reader, error) {
	if o.info.Last == 0 {
		var sum [8]byte
		body, err := a.store.Get(ctx, o.info.Name, max(o.info.Size-int64(len(sum)), 0), int64(len(sum)))
		if err != nil {
			return nil, err
		}
		defer body.Close()
		if _, err := io.ReadFull(body, sum[:]); err != nil {
			return nil, fmt.Errorf("segment %s: %w", o.info.Name, err)
		}
		o.info.Checksum = binary.LittleEndian.Uint64(sum[:])
	}
	r, err := segment.Open(ctx, a.store, o.info, nil)
	if err == nil {
		o.info = r.Info()
	}
	return r, err
}

// Ranges implements [Source]. It fails if a segment before the last is missing.
func (a *Archive) Ranges(ctx context.Context, _ string, within Hashes) (ranges []Range, _ error) {
	origins, err := a.origins(ctx)
	if err != nil {
		return nil, err
	}
	for _, hashes := range intervals(origins) {
		hashes, ok := within.clip(hashes)
		if !ok {
			continue
		}
		descent := slices.DeleteFunc(slices.Clone(origins), func(o origin) bool { return !o.contains(hashes.First) })
		route, err := a.route(ctx, descent)
		if err != nil {
			return nil, err
		}
		r := Range{Shard: descent[len(descent)-1].shard, Hashes: hashes, route: route}
		if len(route) > 0 {
			r.End = route[len(route)-1].last
		}
		ranges = append(ranges, r)
	}
	return ranges, nil
}

// route covers the journal of the last shard in a line of descent. It prefers that shard's own segments, and takes an
// ancestor's only up to the split.
func (a *Archive) route(ctx context.Context, descent []origin) (route []extent, _ error) {
	var candidates []extent
	var end uint64
	limit := uint64(math.MaxUint64)
	for _, o := range slices.Backward(descent) {
		for _, s := range a.written[o.shard] {
			if s.info.Last == 0 {
				if _, err := a.open(ctx, s); err != nil {
					return nil, err
				}
			}
			if s.info.First <= limit {
				candidates = append(candidates, extent{s.info, s.info.First, min(s.info.Last, limit)})
				end = max(end, min(s.info.Last, limit))
			}
		}
		limit = o.index
	}
	for next := uint64(1); next <= end; {
		i := slices.IndexFunc(candidates, func(e extent) bool { return e.first <= next && next <= e.last })
		if i < 0 {
			return nil, fmt.Errorf("shard %d: %v lacks the segment with index %d, but has later ones",
				descent[len(descent)-1].shard, a.store, next)
		}
		e := extent{candidates[i].Info, next, candidates[i].last}
		for _, preferred := range candidates[:i] {
			if preferred.first > next {
				e.last = min(e.last, preferred.first-1)
			}
		}
		route, next = append(route, e), e.last+1
	}
	return route, nil
}

// Read implements [Source].
func (a *Archive) Read(ctx context.Context, kind string, r Range, fn func(*entry.Reader) error) (Coverage, error) {
	coverage := Coverage{SealedOnly: true}
	for _, e := range r.route {
		if err := a.read(ctx, kind, e, fn); err != nil {
			return coverage, err
		}
		coverage.Through = max(coverage.Through, e.MaxTime)
	}
	return coverage, nil
}

func (a *Archive) read(ctx context.Context, kind string, e extent, fn func(*entry.Reader) error) error {
	s, err := segment.Open(ctx, a.store, e.Info, nil)
	if err != nil {
		return err
	}
	var reader entry.Reader
	for n, blocks := s.BlockOf(e.first), s.Blocks(); n < len(blocks) && blocks[n].First <= e.last; n++ {
		if !slices.Contains(blocks[n].Kinds, kind) {
			continue
		}
		entries, err := s.ReadBlock(ctx, n, segment.Selection{Kind: kind})
		if err != nil {
			return err
		}
		for i := range entries {
			if at := &entries[i]; at.HasRecords() && e.first <= at.Index && at.Index <= e.last {
				if err := reader.Reset(at.Data); err != nil {
					return err
				}
				if err := fn(&reader); err != nil {
					return err
				}
			}
		}
	}
	return nil
}
