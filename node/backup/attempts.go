package backup

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/actorkind"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
	actorv1 "github.com/granary-dev/granary/proto/granary/actor/v1"
)

// markBatch turns fit in one entry.
const markBatch = 256

var outboundType = string(proto.MessageName(&actorv1.Outbound{}))

// markAttempted tells the outboxes of untried HTTP requests that the history after the cut may have had attempts.
func (w *restoration) markAttempted(ctx context.Context) error {
	byShard := make([][]string, len(w.shards))
	for _, x := range w.shards {
		err := w.eachUntried(ctx, x, func(key string) {
			i := w.shardOf(grains.Ref{Kind: app.OutboxKind, Key: key}).Lineage() - 1
			byShard[i] = append(byShard[i], key)
		})
		if err != nil {
			return err
		}
	}
	for _, keys := range byShard {
		for batch := range slices.Chunk(keys, markBatch) {
			err := w.runOnEach(appKind(app.OutboxKind), batch, []proto.Message{&actorv1.Start{Restored: true}})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// eachUntried finds the untried requests in a shard's outboxes, and those that its actors have in flight.
func (w *restoration) eachUntried(ctx context.Context, x persistence.Rebuild, fn func(key string)) error {
	if len(x.Logic.Eras(app.ActorKind)) > 0 {
		err := w.eachLogged(ctx, x, func(index uint64, rec *entry.Record) error {
			for i, f := range rec.Effects {
				if f.Type == entry.Send && f.Event == outboundType && isEndpoint(string(f.Key)) &&
					w.isInFlight(x, index, rec, i) {
					fn(string(f.Key))
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return w.eachOutbox(ctx, x, func(key string, box *actorv1.Outbox) {
		if box.Untried {
			fn(key)
		}
	})
}

func isEndpoint(outbox string) bool {
	_, lane, _ := actorkind.SplitKey(outbox)
	return lane != actorkind.EventLane
}
