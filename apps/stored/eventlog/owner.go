package eventlog

import (
	"context"
	"iter"
	"maps"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
)

// Owned is [Join.Events] for the history of one entity from a seq on. With 0, it starts at the oldest record.
func (j Join) Owned(ctx context.Context, g *shardcall.Grains, key string, from uint64) iter.Seq2[*Event, error] {
	return j.Events(ctx, func(yield func(*scan.Page, error) bool) {
		shard, page := g.Table().Shard("", app.EntityKind, key), &scan.Page{Rows: make([]scan.Row, 1)}
		for r, err := range g.Records(ctx, shard, app.EntityKind, actors.History{Key: key, From: from}) {
			if err == nil {
				page.Rows[0] = rowOf(r)
			}
			if !yield(page, err) {
				return
			}
		}
	})
}

// Find returns the events with some first records. It reads each owner once, and no further than it must.
func (j Join) Find(ctx context.Context, g *shardcall.Grains, ids []entities.RecordID,
) (map[entities.RecordID]*Event, error) {
	seqs, found := map[string][]uint64{}, map[entities.RecordID]*Event{}
	for _, id := range ids {
		seqs[id.Owner] = append(seqs[id.Owner], id.Seq)
	}
	for _, owner := range slices.Sorted(maps.Keys(seqs)) {
		wanted := len(found) + len(seqs[owner])
		for e, err := range j.Owned(ctx, g, owner, slices.Min(seqs[owner])) {
			if err != nil {
				return nil, err
			}
			if slices.Contains(seqs[owner], e.Seq) {
				found[e.RecordID] = e
			}
			if len(found) == wanted {
				break
			}
		}
	}
	return found, nil
}
