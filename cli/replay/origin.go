package replay

import (
	"context"
	"fmt"
	"maps"
	"math"
	"math/bits"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/segment"
)

// origin is how a shard began: with which hashes, and after which index of its parent. That is 0 without a parent.
type origin struct {
	shard, index uint64
	Hashes
}

// origins derives the division into shards from the segments, in shard order. A shard that was split off but has
// sealed nothing of its own is left out: all its sealed history is its parent's.
func (a *Archive) origins(ctx context.Context) ([]origin, error) {
	initial := 1
	var split []origin
	for _, shard := range slices.Sorted(maps.Keys(a.written)) {
		if shard <= uint64(initial) {
			continue
		}
		o, initialShards, err := a.origin(ctx, shard)
		if err != nil {
			return nil, err
		}
		if initial = max(initial, initialShards); o.index != 0 {
			split = append(split, o)
		}
	}
	all, table := make([]origin, initial), routing.NewTable(initial)
	for i := range all {
		all[i].shard = uint64(i + 1)
		all[i].First, all[i].Last = table.Range(all[i].shard)
	}
	return append(all, split...), nil
}

// origin returns the split that made a shard, or else the initial number of shards if a grain of it reveals that.
func (a *Archive) origin(ctx context.Context, shard uint64) (_ origin, initialShards int, _ error) {
	original, own := false, false
	for _, o := range slices.Backward(a.written[shard]) {
		s, err := a.open(ctx, o)
		if err != nil {
			return origin{}, 0, err
		}
		for e, err := range s.Entries(ctx, 0) {
			if err != nil {
				return origin{}, 0, err
			}
			if !e.HasRecords() {
				continue
			}
			if d, ok := entry.SplitIn(e.Data); ok && d.Shard == shard {
				return origin{shard, e.Index, Hashes{d.Middle, d.Last}}, 0, nil
			}
			r, err := entry.Open(e.Data)
			if err != nil {
				return origin{}, 0, fmt.Errorf("segment %s: %w", o.info.Name, err)
			}
			if r.Header.Lineage == shard {
				original, own = original || r.Header.Previous == 0, true
				break
			}
		}
		if original {
			if n, err := countShards(ctx, s, shard); n > 0 || err != nil {
				return origin{}, n, err
			}
		}
	}
	if own && !original {
		return origin{}, 0, fmt.Errorf("shard %d: %v lacks its first segment, but has later ones", shard, a.store)
	}
	return origin{}, 0, nil
}

// maxShardBits is far above any cluster's number of shards.
const maxShardBits = 20

// countShards uses that the hashes of an original shard begin with its id minus one. It returns 0 without a grain.
func countShards(ctx context.Context, s *segment.Reader, shard uint64) (int, error) {
	for g, err := range s.Grains(ctx) {
		if err != nil {
			return 0, err
		}
		hash := xxhash.Sum64String(g.Name)
		n := bits.LeadingZeros64(hash) + bits.Len64(shard-1)
		if n > maxShardBits || hash>>(64-n) != shard-1 {
			return 0, fmt.Errorf("segment %s does not belong to shard %d", s.Info().Name, shard)
		}
		return 1 << n, nil
	}
	return 0, nil
}

// intervals cuts the hash ring wherever the range of an origin begins or ends.
func intervals(origins []origin) (all []Hashes) {
	var starts []uint64
	for _, o := range origins {
		starts = append(starts, o.First, o.Last+1) // the end of the ring wraps to 0
	}
	starts = union(starts, nil)
	for i, first := range starts {
		h := Hashes{first, math.MaxUint64}
		if i+1 < len(starts) {
			h.Last = starts[i+1] - 1
		}
		all = append(all, h)
	}
	return all
}
