package broker

import (
	"context"
	"math"
	"slices"

	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/system/queue"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	viewv1 "github.com/granary-dev/granary/proto/granary/view/v1"
)

// acknowledged returns the index up to which no subscription or view needs a topic's messages in a shard.
func (b *Broker) acknowledged(ctx context.Context, r *brokerv1.Registry, t *pb.Topic, shard uint64) (uint64, error) {
	var needed []uint64
	for _, registered := range r.Subscriptions {
		if registered.Stream != t.Name {
			continue
		}
		s, err := b.snapshot(ctx, registered.Name)
		if err != nil && answer.Of(err).Reason != queue.UnknownSubscription {
			return 0, err
		}
		if err != nil || s.Config.Id != registered.Id || shard > uint64(len(s.Cursors)) {
			return 0, nil // it is being created, or the shard is
		}
		needed = append(needed, s.oldestNeeded(shard))
	}
	if len(needed) == 0 {
		return 0, nil
	}
	// Views are read last, so that one created in the meantime starts after the cursors above.
	views, err := b.Views(ctx)
	if err != nil {
		return 0, err
	}
	for _, d := range views {
		if d.Input.GetId() != t.Id {
			continue
		}
		state, err := b.ViewState(ctx, d)
		if err != nil {
			return 0, err
		}
		needed = append(needed, oldestOfView(d, state, b.router.Table(), shard))
	}
	return slices.Min(needed), nil
}

// oldestOfView includes the open windows, whose rows a view reads again after a restart.
func oldestOfView(d *viewv1.Definition, s *viewv1.State, table routing.Table, shard uint64) uint64 {
	points := d.Start.Points
	if s.Checkpoint != nil {
		points = s.Checkpoint.Oldest
	}
	return withSplits(points, table)[shard-1].Index
}

// oldestNeeded includes the messages that were read from the shard's ancestors before it was split off.
func (s *snapshot) oldestNeeded(shard uint64) uint64 {
	oldest := queue.Oldest(s.Cursors[shard-1]).Index
	for shared := uint64(math.MaxUint64); shard != 0; {
		for _, span := range s.Window {
			if span.Shard == shard && span.Point.Index < shared {
				oldest = min(oldest, span.Point.Index)
			}
		}
		parent, half, _ := s.table.Parent(shard)
		shard, shared = parent, half.Index
	}
	return oldest
}
