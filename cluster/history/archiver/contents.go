package archiver

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/cluster/replication/replica"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/segment"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

const (
	maxNamedGrains = 100
	// searchTimeout limits the search for the grains of a lost segment.
	searchTimeout = 2 * time.Second
)

// contents infers what a shard had in a lost segment.
func (a *Archiver) contents(ctx context.Context, h replica.History, s entry.Segment) *granaryv1.AbandonSegmentResponse {
	out := &granaryv1.AbandonSegmentResponse{Segment: a.describeLost(s), Shards: []uint64{h.Shard}}
	kinds := map[string]bool{}
	for name := range a.grainsIn(ctx, h, s) {
		deleted, _ := a.cfg.Store.ErasedThrough(h.Shard, []byte(name))
		if hash := xxhash.Sum64String(name); hash >= h.FirstHash && hash <= h.LastHash && deleted < s.Last {
			kind, key := persistence.CutGrain(name)
			kinds[kind], out.Grains = true, append(out.Grains, strings.ToValidUTF8(kind+"/"+key, "?"))
		}
	}
	out.Kinds = slices.Sorted(maps.Keys(kinds))
	for _, name := range out.Kinds {
		if kind, ok := a.cfg.Catalog.Kind(name); ok {
			out.Streams = union(out.Streams, kind.Streams())
		}
	}
	if a.cfg.Topics != nil {
		out.Streams = union(out.Streams, a.cfg.Topics(ctx, out.Grains))
	}
	slices.Sort(out.Grains)
	out.GrainCount, out.Grains = uint64(len(out.Grains)), out.Grains[:min(len(out.Grains), maxNamedGrains)]
	return out
}

// grainsIn finds the grains whose head or back pointer leads into a segment, and those in its own index if that is
// intact. It leaves out what it cannot read in time.
func (a *Archiver) grainsIn(ctx context.Context, h replica.History, lost entry.Segment) map[string]bool {
	ctx, cancel := a.cfg.WithTimeout(ctx, searchTimeout)
	defer cancel()
	found := map[string]bool{}
	within := func(index uint64) bool { return index >= lost.First && index <= lost.Last }
	_ = a.cfg.Store.EachHead(ctx, h.Shard, func(grain []byte, head persistence.Head) {
		if within(head.Last) {
			found[string(grain)] = true
		}
	})
	for _, s := range h.Segments {
		if s.First < lost.First || ctx.Err() != nil {
			continue
		}
		r, err := segment.Open(ctx, a.Store(), segment.Info(s), nil)
		if err != nil {
			continue
		}
		for g, err := range r.Grains(ctx) {
			if err == nil && (s == lost || within(g.Previous)) {
				found[g.Name] = true
			}
		}
	}
	var record entry.Record
	for e, err := range a.cfg.Store.LogEntries(h.Shard, h.Sealed) {
		if err != nil || ctx.Err() != nil {
			break
		}
		r, err := entry.Open(e.GetData())
		for more := err == nil; more; {
			if more, _ = r.Next(&record); more && record.Back != 0 && within(e.GetIndex()-record.Back) {
				found[string(persistence.AppendGrain(nil, record.Tenant, record.Kind, record.Key))] = true
			}
		}
	}
	return found
}
