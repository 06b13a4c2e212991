package entities

import (
	"context"

	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/entry"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Deletions has the deletions of an app, up to a seq. Its zero value has none.
type Deletions struct {
	// Times maps the [app.KeyHash] of each deleted grain key to the journal time of its last deletion. An event that
	// arrived up to that time must not count for the key.
	Times map[uint64]int64
	Seq   uint64
}

// Update adds an app's deletions after those that d has.
func (d *Deletions) Update(ctx context.Context, g *shardcall.Grains, name string) error {
	if d.Times == nil {
		d.Times = map[uint64]int64{}
	}
	return g.FoldInputs(ctx, app.DeletionsKind, name, &d.Seq, func(r *entry.Record) error {
		deletion := &pb.Deletion{}
		err := deletion.UnmarshalVT(r.Payload)
		d.Times[deletion.Hash] = r.Time
		return err
	})
}

// DeletionTimes caches the journal time of each grain of [app.DeletionsKind].
type DeletionTimes map[string]int64

// Undeleted returns the deliveries of an event whose keys were not deleted since its arrival.
func (t DeletionTimes) Undeleted(ctx context.Context, g *shardcall.Grains, arrived int64, all []*pb.Delivery,
) (kept []*pb.Delivery, _ error) {
	for _, d := range all {
		name, _, _ := plan.SplitKey(d.Key)
		deleted, err := t.of(ctx, g, app.DeletionsKind+"/"+name) // that of any key
		if err == nil && deleted >= arrived {
			deleted, err = t.of(ctx, g, app.DeletionRef(d.Key).String())
		}
		if err != nil {
			return nil, err
		}
		if deleted < arrived {
			kept = append(kept, d)
		}
	}
	return kept, nil
}

func (t DeletionTimes) of(ctx context.Context, g *shardcall.Grains, grain string) (int64, error) {
	if at, ok := t[grain]; ok {
		return at, nil
	}
	state := &pb.Deleted{}
	err := g.Get(ctx, grain, state)
	t[grain] = state.Time
	return state.Time, err
}
