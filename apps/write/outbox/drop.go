package outbox

import (
	"context"
	"math"
	"slices"
	"strings"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/actorkind"
	pb "github.com/granary-dev/granary/proto/granary/actor/v1"
)

// dropBatch bounds the outboxes that one call lists or deletes.
const dropBatch = 256

var dropMethod = shardcall.NewWrite("granary.actor.v1/DropOutboxes", shardcall.Status,
	func(w actors.Writer, req *pb.DropOutboxes) (*pb.DropOutboxes, error) {
		for _, key := range req.Keys {
			r := w.Delete(app.OutboxKind, key)
			if r.Outcome != actors.Folded && r.Outcome != actors.NotFound {
				return nil, answer.Outcome(r.Outcome, r.Reason)
			}
		}
		return &pb.DropOutboxes{}, nil
	})

// Drop deletes the HTTP requests of an actor that has just been erased. It spares those of a successor with its key.
func (s *Service) Drop(ctx context.Context, actor string) error {
	err := s.Barrier.AwaitShards(ctx, s.Grains.Table().Shard("", app.ActorKind, actor))
	for shard := uint64(1); err == nil && shard <= uint64(s.Grains.Table().Len()); shard++ {
		err = s.dropFrom(ctx, shard, actor)
	}
	if err != nil {
		return answer.Outcome(actors.Unavailable,
			"the actor is deleted, but a shard that may have its requests is unavailable; repeat the deletion")
	}
	return nil
}

func (s *Service) dropFrom(ctx context.Context, shard uint64, actor string) error {
	found, err := s.requestsOf(ctx, shard, actor)
	if err != nil || len(found) == 0 {
		return err
	}
	created, err := s.creationOf(ctx, actor) // after the listing, so it knows of any successor whose requests are listed
	if err != nil {
		return err
	}
	var keys []string
	for _, reminder := range found {
		due := &pb.Due{}
		err := due.UnmarshalVT(reminder.Payload)
		if err != nil {
			return err
		}
		if due.Since < created {
			keys = append(keys, reminder.Key)
		}
	}
	return s.deleteAll(ctx, shard, keys)
}

// requestsOf returns the reminders of an actor's HTTP requests on a shard. It skips through all lanes, because the app
// may no longer declare some.
func (s *Service) requestsOf(ctx context.Context, shard uint64, actor string,
) (found []actors.PendingReminder, _ error) {
	name, _, _ := actorkind.SplitKey(actor)
	for after := ""; ; {
		page := &actors.Reminders{Kind: app.OutboxKind, Prefix: name + "/", AfterKey: after, AfterID: math.MaxUint64,
			Limit: dropBatch, Bytes: 1 << 20}
		err := s.Grains.Fetch(ctx, shard, &actors.Read{Reminders: page})
		if err != nil {
			return nil, err
		}
		var lane, prefix string
		for _, reminder := range page.Pending {
			_, lane, _ = actorkind.SplitKey(reminder.Key)
			after, prefix = reminder.Key, actorkind.OutboxPrefix(actor, lane)
			if lane != actorkind.EventLane && strings.HasPrefix(reminder.Key, prefix) {
				found = append(found, reminder)
			}
		}
		switch {
		case !page.More:
			return found, nil
		case after < prefix:
			after = prefix
		case !strings.HasPrefix(after, prefix):
			after = afterLane(name, lane)
		}
	}
}

// creationOf returns the time of an actor's first record, or the end of time if it has none.
func (s *Service) creationOf(ctx context.Context, actor string) (int64, error) {
	kind, err := s.Grains.Kind(app.ActorKind)
	if err != nil {
		return 0, err
	}
	first := &actors.History{Kind: kind, Key: actor, Limit: 1}
	err = s.Grains.Fetch(ctx, s.Grains.Table().Shard("", app.ActorKind, actor), &actors.Read{History: first})
	if err != nil || len(first.Records) == 0 {
		return math.MaxInt64, err
	}
	return first.Records[0].Time, nil
}

func (s *Service) deleteAll(ctx context.Context, shard uint64, keys []string) (err error) {
	for batch := range slices.Chunk(keys, dropBatch) {
		_, err = dropMethod.OnShard(ctx, s.Grains.Caller, shard, &pb.DropOutboxes{Keys: batch})
		if err != nil {
			return err
		}
	}
	return nil
}
