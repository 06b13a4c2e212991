package backfill

import (
	"context"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/system/review"
	"github.com/granary-dev/granary/internal/pace"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const reviewPage = 256

// repairReviews covers what no stored event leads to after a recovery: a review may have outlived both its event and
// its case, or have been opened twice. It can be repeated.
func (w *worker) repairReviews(ctx context.Context) error {
	for shard := uint64(1); shard <= uint64(w.Grains.Table().Len()); shard++ {
		for after, more := "", true; more; {
			page := &actors.List{Kind: review.KindName, Prefix: w.part.App + "/", After: after, Limit: reviewPage}
			err := w.Grains.Fetch(ctx, shard, &actors.Read{List: page})
			for i := 0; err == nil && i < len(page.Grains); i++ {
				pace.Yield(ctx)
				after = page.Grains[i].Key
				err = w.repairReview(ctx, page.Grains[i])
			}
			if err != nil {
				return err
			}
			more = len(page.Grains) == reviewPage
		}
	}
	return nil
}

func (w *worker) repairReview(ctx context.Context, listed actors.ListedGrain) error {
	grain, state := review.Grain(listed.Key), &pb.Review{}
	err := w.Grains.Get(ctx, grain, state)
	if err != nil || state.Opened == nil {
		return err
	}
	if state.Mark == nil && !review.MayBeOpen(listed.Seq) { // a listing would take it for resolved
		err = Reopen(ctx, w.Grains, grain, state.Opened)
	}
	if err != nil {
		return err
	}
	event := state.Opened.Event
	key := plan.CaseKey(w.part.App, event.Event.GetType(), event.Judgment.GetDecision().GetId())
	cases, err := entities.Cases(ctx, w.Grains, []string{key})
	if err != nil || cases[0].Flag.GetReview() == listed.Key || cases[0].SuccessorFlag.GetReview() == listed.Key {
		return err
	}
	lost, err := w.isLost(ctx, event)
	if lost {
		_, err = w.Grains.CommitToAll(ctx, state.Opened, app.CaseGrain(key))
	}
	return err
}

// Reopen replaces the grain of an open review, because only a new grain is an open one.
func Reopen(ctx context.Context, g *shardcall.Grains, grain string, opened *pb.OpenReview) error {
	remove, err := g.Event(grain, &pb.RemoveReview{Reopen: true})
	if err != nil {
		return err
	}
	open, err := g.Event(grain, opened)
	if err == nil {
		_, err = g.CommitAll(ctx, []actors.Event{remove, open})
	}
	return err
}

// isLost reports whether an owner lacks the record of an event, although it has not expired.
func (w *worker) isLost(ctx context.Context, event *pb.Open) (bool, error) {
	if event.CopyOf == 0 {
		return false, nil
	}
	owner, err := w.Grains.StartGet(ctx, app.EntityGrain(event.Owner))()
	if err != nil || owner.Seq < event.CopyOf {
		return err == nil, err
	}
	record, err := entities.Record(ctx, w.Grains, event.Owner, event.CopyOf)
	return record != nil && record.Time != event.Arrived, err
}
