package backtest

import (
	"context"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func concurrently(ctx context.Context, n int, work func(context.Context, int) error) error {
	group, ctx := errgroup.WithContext(ctx)
	for i := range n {
		group.Go(func() error { return work(ctx, i) })
	}
	return group.Wait()
}

// spreadOver gives the six cards of a journal to three nodes, and passes their results in wire form.
func spreadOver(q Query, events []training.Event, a *plan.App,
) func(context.Context, func(*pb.BacktestPart) error) error {
	out := Output{WithEdited: true, Changed: func(*appv1.ChangedDecision) error { return nil }}
	return func(ctx context.Context, merge func(*pb.BacktestPart) error) error {
		return concurrently(ctx, 3, func(ctx context.Context, node int) error {
			share := Share{Partial: true, ForEach: concurrently, Emit: func(part *pb.BacktestPart) error {
				data, _ := part.MarshalVT()
				part = &pb.BacktestPart{}
				_ = part.UnmarshalVT(data)
				return merge(part)
			}}
			for _, card := range "012345"[2*node : 2*node+2] {
				ofOthers := func(e training.Event) bool { return !strings.HasSuffix(e.Owner, string(card)) }
				share.Sources = append(share.Sources, &stored{events: slices.DeleteFunc(slices.Clone(events), ofOthers), app: a})
			}
			return TestShare(ctx, q, &stored{events: events, app: a}, out, share)
		})
	}
}
