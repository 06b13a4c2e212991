package barrier

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/internal/entry"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// narrowAfter is how long a hop waits for all sends of its shards. Finding its own ones costs a read for each grain.
const narrowAfter = 500 * time.Millisecond

var errTooManySends = errors.New("the grain has too many undelivered records")

// hop is the sends with which some grains of one kind pass events on.
type hop struct {
	kind    string
	senders []sender
	// barrier covers those sends, and all earlier ones of the same shards.
	barrier Barrier
	// selects, if set, leaves out the sends for other events.
	selects func(*entry.Record, *entry.Effect) bool
}

// sender is one record of a grain, or with the seq 0 all whose sends may be on their way.
type sender struct {
	key string
	seq uint64
}

// addGrains adds all that some grains have sent so far.
func (w *Waiter) addGrains(h *hop, keys []string) {
	for _, key := range keys {
		h.senders = append(h.senders, sender{key: key})
	}
	for _, shard := range w.Grains.ShardsOf(h.kind, keys) {
		h.barrier[shard] = 0
	}
}

// AwaitGrains returns once the targets have committed the selected sends of some grains.
func (w *Waiter) AwaitGrains(ctx context.Context, kind string, keys []string,
	selects func(*entry.Record, *entry.Effect) bool,
) error {
	h := &hop{kind: kind, barrier: Barrier{}, selects: selects}
	w.addGrains(h, keys)
	return w.awaitHop(ctx, h)
}

// AwaitOwners waits for the sends of some turns, each with the result at its owner's index, and for all sends of the
// owners that had a recheck.
func (w *Waiter) AwaitOwners(ctx context.Context, owners []string, results []actors.Result, rechecked []string) error {
	if err := w.awaitRechecks(ctx, rechecked); err != nil {
		return err
	}
	h := &hop{kind: app.EntityKind, barrier: Barrier{}.Add(results...)}
	for i, owner := range owners {
		h.senders = append(h.senders, sender{owner, results[i].Seq})
	}
	w.addGrains(h, rechecked)
	return w.awaitHop(ctx, h)
}

// awaitHop returns once the targets have committed the sends of a hop, even if other shards are unavailable.
func (w *Waiter) awaitHop(ctx context.Context, h *hop) error {
	clock := w.Grains.Clock
	narrowAt, narrowed := clock.Now().Add(narrowAfter), false
	var ignored []uint64
	return w.Poll(ctx, func() (bool, error) {
		if !narrowed && clock.Now().After(narrowAt) {
			var err error // after one, the hop goes on waiting for all shards
			ignored, err = w.untouched(ctx, h)
			narrowed = err == nil || errors.Is(err, errTooManySends)
			narrowAt = clock.Now().Add(narrowAfter)
		}
		return w.checkDelivery(ctx, h.barrier, ignored)
	})
}

// untouched returns the shards to which a hop sends nothing.
func (w *Waiter) untouched(ctx context.Context, h *hop) ([]uint64, error) {
	shards, table := w.Grains.AllShards(), w.Grains.Table()
	for i := 0; i < len(h.senders) && len(shards) > 0; i++ {
		targets, err := w.targetsOf(ctx, h, h.senders[i])
		if err != nil {
			return nil, err
		}
		for _, e := range targets {
			// A sender that does not know of a split yet has the send in its queue for the parent.
			for shard, ok := table.ShardOf("", e.Kind, e.Key), true; ok; shard, _, ok = table.Parent(shard) {
				shards = slices.DeleteFunc(shards, func(other uint64) bool { return other == shard })
			}
		}
	}
	return shards, nil
}

// targetsOf returns the selected sends of one sender that may be on their way.
func (w *Waiter) targetsOf(ctx context.Context, h *hop, from sender) (sends []*entry.Effect, err error) {
	shard, sent := w.Grains.Table().Shard("", h.kind, from.key), &pb.SentResponse{}
	if from.seq == 0 {
		if sent, err = w.Sent(ctx, shard); err != nil {
			return nil, err
		}
	}
	const pageSize = 64
	read := actors.History{Key: from.key, From: from.seq, To: from.seq, NewestFirst: true, Limit: pageSize}
	searched := 0
	for r, err := range w.Grains.Records(ctx, shard, h.kind, read) {
		searched++
		switch {
		case err != nil:
			return nil, err
		case r.Index <= sent.Delivered:
			return sends, nil
		case searched > entities.MaxSearched:
			return nil, errTooManySends
		}
		for i := range r.Effects {
			if e := &r.Effects[i]; e.Type == entry.Send && (h.selects == nil || h.selects(&r.Record, e)) {
				sends = append(sends, e)
			}
		}
	}
	return sends, nil
}
