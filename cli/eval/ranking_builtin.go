package eval

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/granary-dev/granary/cli/datafile"
	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/loadtest/ratings"
	userv1 "github.com/granary-dev/granary/proto/granary/user/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// builtInRecommender recommends with the kinds user and product.
type builtInRecommender struct {
	node  *localNode
	query *userv1.Recommend
	batch []*granaryv1.Event
}

// run evaluates on the file in args, or else on simulated ratings.
func (b *builtInRecommender) run(ctx context.Context, k *ranking, args []string) error {
	if len(args) == 0 {
		k.data = simulatedRatings(ratings.Parameters{Seed: k.runner.seed})
		return k.run(ctx, b)
	}
	set, err := datafile.ReadRatings(ctx, k.runner.app, args[0], &k.runner.input)
	if err != nil {
		return err
	}
	defer set.Close()
	k.data = source[dataset.Rating]{filepath.Base(args[0]), set.All()}
	return k.run(ctx, b)
}

func simulatedRatings(p ratings.Parameters) source[dataset.Rating] {
	all := ratings.Generate(p)
	rows := func(yield func(dataset.Rating, error) bool) {
		for _, r := range all {
			row := dataset.Rating{Time: r.Time, User: fmt.Sprint(r.User), Product: fmt.Sprint(r.Product),
				HalfStars: uint32(r.HalfStars)}
			if !yield(row, nil) {
				return
			}
		}
	}
	return source[dataset.Rating]{fmt.Sprintf("simulated ratings, seed %d", p.Seed), rows}
}

func (b *builtInRecommender) start(_ context.Context, k *ranking, node *localNode) error {
	b.node, b.query = node, &userv1.Recommend{Limit: listLength, IncludeSeen: k.IncludeSeen}
	return nil
}

func (b *builtInRecommender) add(ctx context.Context, r dataset.Rating) error {
	b.batch = append(b.batch, r.Event())
	if len(b.batch) < client.MaxBatchEvents {
		return nil
	}
	return b.flush(ctx)
}

func (b *builtInRecommender) flush(ctx context.Context) error {
	batch := b.batch
	b.batch = nil
	return b.node.publish(ctx, batch)
}

func (b *builtInRecommender) position(ctx context.Context, r dataset.Rating) (int, error) {
	if err := b.flush(ctx); err != nil {
		return 0, err
	}
	var list userv1.Recommendations
	if _, err := client.Query(ctx, b.node.conn, "user/"+r.User, b.query, &list); err != nil {
		return 0, fmt.Errorf("query user/%s: %w", r.User, err)
	}
	rated := func(p *userv1.Recommendation) bool { return p.GetProduct() == r.Product }
	return 1 + slices.IndexFunc(list.GetProducts(), rated), nil
}

func (b *builtInRecommender) finish(ctx context.Context, _ *ranking) error {
	return cmp.Or(b.flush(ctx), b.node.checkDeadLetters(ctx))
}
