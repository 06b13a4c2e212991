package erase

import (
	"context"
	"iter"
	"maps"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/kinds/casekind"
	"github.com/granary-dev/granary/internal/entry"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// maxCopyBytes of events end a batch of copies.
const maxCopyBytes = 1 << 20

// indexedMethod returns the keys of those cases that rely on the position of their event.
var indexedMethod = shardcall.NewPeek("granary.entity.v1/Indexed",
	func(p actors.Peeker, req *pb.InspectRequest) (*pb.InspectRequest, error) {
		res := &pb.InspectRequest{}
		for _, key := range req.Keys {
			state, _, _, err := p.State(app.CaseKind, key)
			if err != nil {
				return nil, err
			}
			if opened := state.(*pb.Case).Opened; eval.Indexed(opened) || opened.GetCopyOf() != 0 {
				res.Keys = append(res.Keys, key)
			}
		}
		return res, nil
	})

// CopyToCases gives the indexed cases of some of a shard's records their events, so that they can outlive the records.
// Repeating it writes nothing.
func (c Cleaner) CopyToCases(ctx context.Context, shard uint64, records iter.Seq[*entry.Record]) error {
	events, bytes := map[string][]*pb.Open{}, 0 // several events may have the id of one case
	for r := range records {
		key, open, err := casekind.IndexedCase(r)
		if err != nil {
			return err
		} else if key == "" {
			continue
		}
		events[key] = append(events[key], open)
		bytes += open.SizeVT()
		if len(events) < shardcall.PeekKeys && bytes < maxCopyBytes {
			continue
		}
		if err := c.sendCopies(ctx, shard, events); err != nil {
			return err
		}
		clear(events)
		bytes = 0
	}
	return c.sendCopies(ctx, shard, events)
}

// sendCopies skips the cases that need no copy, because a record would restart their idle time.
func (c Cleaner) sendCopies(ctx context.Context, shard uint64, events map[string][]*pb.Open) error {
	if len(events) == 0 {
		return nil
	}
	if err := c.Barrier.AwaitShards(ctx, shard); err != nil { // a copy must not overtake its Open
		return err
	}
	var copies []actors.Event
	for _, g := range c.Grains.GroupByShard(app.CaseKind, slices.Sorted(maps.Keys(events))) {
		indexed, err := indexedMethod.OnShard(ctx, c.Grains.Caller, g.Shard, &pb.InspectRequest{Keys: g.Keys})
		if err != nil {
			return err
		}
		for _, key := range indexed.Keys {
			for _, open := range events[key] {
				e, err := c.Grains.Event(app.CaseGrain(key), &pb.Fetched{Open: open})
				if err != nil {
					return err
				}
				copies = append(copies, e)
			}
		}
	}
	for part := range slices.Chunk(copies, registry.MaxEvents) {
		if _, err := c.Grains.CommitAll(ctx, part); err != nil {
			return err
		}
	}
	return nil
}
