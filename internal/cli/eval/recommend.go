package eval

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/internal/dataset"
	userv1 "github.com/granary-dev/granary/proto/granary/user/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// RecommendProtocol says which ratings are replayed and which are tested.
type RecommendProtocol struct {
	Period
	// MinRating is the lowest rating that is replayed, in stars. Views and purchases are always replayed.
	MinRating float64 `json:"minRating"`
	// IncludeSeen also tests repeats, and lets every method list the user's own products.
	IncludeSeen bool `json:"includeSeen"`
	// Sample limits the tested ratings to an evenly spaced subset; 0 means all.
	Sample int `json:"-"`
}

// RecommendPlan is an evaluation of recommendations that is ready to run once.
type RecommendPlan struct {
	data   Data[dataset.Rating]
	result RecommendResult
	cases  []ratingCase
}

// ratingCase is a tested row with its product's position in each method's list.
type ratingCase struct {
	row                           int
	user                          string
	repeat                        bool
	granary, popular, recent, own int
}

// PlanRecommend selects the tested rows: those whose user and product have both appeared before. Repeats are tested
// only with IncludeSeen.
func PlanRecommend(ctx context.Context, data Data[dataset.Rating], protocol RecommendProtocol) (*RecommendPlan, error) {
	p := &RecommendPlan{data: data, result: RecommendResult{Replay: Replay{Data: data.Name}, RecommendProtocol: protocol}}
	if err := p.selectCases(ctx); err != nil {
		return nil, err
	}
	n := len(p.cases)
	if n == 0 {
		return nil, fmt.Errorf("nothing to test: of %d views, purchases and ratings with at least %g stars, none in the "+
			"test period has a user and a product that appeared before", p.result.Replayed, protocol.MinRating)
	}
	tested := min(n, cmp.Or(protocol.Sample, n))
	for i := range tested {
		p.cases[i] = p.cases[i*n/tested]
	}
	p.cases, p.result.Eligible, p.result.Tested = p.cases[:tested], n, tested
	return p, nil
}

// each visits the replayed ratings.
func (p *RecommendPlan) each(ctx context.Context, visit func(row int, r dataset.Rating) error) error {
	row := 0
	for r, err := range p.data.Rows {
		if err := cmp.Or(err, ctx.Err()); err != nil || p.result.over(r.Time) {
			return err
		}
		if r.Action == dataset.Rated && float64(r.HalfStars) < 2*p.result.MinRating {
			continue
		}
		if err := visit(row, r); err != nil {
			return err
		}
		row++
	}
	return nil
}

func (p *RecommendPlan) selectCases(ctx context.Context) error {
	users := map[string]*favorites{}
	popular, recent := popularity{index: map[string]int{}}, recency{}
	return p.each(ctx, func(row int, r dataset.Rating) error {
		p.result.Replayed++
		own, knownUser := users[r.User]
		if !knownUser {
			own = &favorites{counts: map[string]int{}}
			users[r.User] = own
		}
		repeat := own.counts[r.Product] > 0
		if repeat && !p.result.IncludeSeen {
			return nil
		}
		if _, known := popular.index[r.Product]; known && knownUser && !r.Time.Before(p.result.From) {
			excluded := func(product string) bool { return !p.result.IncludeSeen && own.counts[product] > 0 }
			p.cases = append(p.cases, ratingCase{row: row, user: r.User, repeat: repeat,
				popular: position(r.Product, popular.order, excluded), recent: position(r.Product, recent, excluded),
				own: position(r.Product, own.top, excluded)})
		}
		if !repeat {
			popular.add(r.Product)
		}
		own.add(r.Product)
		recent.add(r.Product)
		return nil
	})
}

// Run replays the ratings through a node that has seen none.
func (p *RecommendPlan) Run(ctx context.Context, conn grpc.ClientConnInterface,
	progress Progress) (*RecommendResult, error) {
	pub, err := newPublisher(ctx, conn, "user", &p.result.Replay)
	if err != nil {
		return nil, err
	}
	defer pub.close()
	var batch []*granaryv1.Event
	cases := p.cases
	err = p.each(ctx, func(row int, r dataset.Rating) (err error) {
		tested := len(cases) > 0 && cases[0].row == row
		if tested || len(batch) == client.MaxBatchEvents {
			if err := pub.publish(batch); err != nil {
				return err
			}
			batch = nil
			progress(row, p.result.Replayed)
		}
		if tested {
			cases[0].granary, err = p.recommended(ctx, conn, r)
			cases = cases[1:]
		}
		batch = append(batch, r.Event())
		return err
	})
	if err != nil {
		return nil, err
	}
	p.result.measure(p.cases)
	return &p.result, pub.publish(batch)
}

// recommended returns the position of the rated product in the user's current list, or 0.
func (p *RecommendPlan) recommended(ctx context.Context, conn grpc.ClientConnInterface, r dataset.Rating) (int, error) {
	var list userv1.Recommendations
	query := &userv1.Recommend{Limit: listLength, IncludeSeen: p.result.IncludeSeen}
	if _, err := client.Query(ctx, conn, "user/"+r.User, query, &list); err != nil {
		return 0, fmt.Errorf("query user/%s: %w", r.User, err)
	}
	rated := func(p *userv1.Recommendation) bool { return p.GetProduct() == r.Product }
	return 1 + slices.IndexFunc(list.GetProducts(), rated), nil
}
