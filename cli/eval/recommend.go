package eval

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/dataset"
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
	// For an app, earlier has the rows that would be eligible before the test period, and fresh those of new products.
	earlier, fresh []ratingCase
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
	p.cases = spaced(p.cases, cmp.Or(protocol.Sample, n))
	p.result.Eligible, p.result.Tested = n, len(p.cases)
	return p, nil
}

// spaced returns at most n evenly spaced cases.
func spaced(cases []ratingCase, n int) []ratingCase {
	sample := make([]ratingCase, min(n, len(cases)))
	for i := range sample {
		sample[i] = cases[i*len(cases)/len(sample)]
	}
	return sample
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
		if r.User == "" || r.Product == "" {
			return nil
		}
		own, knownUser := users[r.User]
		if !knownUser {
			own = &favorites{counts: map[string]int{}}
			users[r.User] = own
		}
		repeat := own.counts[r.Product] > 0
		if repeat && !p.result.IncludeSeen {
			p.result.UntestedRepeats += indicator(!r.Time.Before(p.result.From))
			return nil
		}
		_, known := popular.index[r.Product]
		switch early := r.Time.Before(p.result.From); {
		case !knownUser, early && (!known || r.JSON == ""):
		case early:
			p.earlier = append(p.earlier, ratingCase{row: row})
		case !known:
			p.fresh = append(p.fresh, ratingCase{row: row, user: r.User})
		default:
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
	err = p.replay(ctx, &builtIn{publisher: pub, includeSeen: p.result.IncludeSeen}, progress)
	return &p.result, err
}

// recommender is what a replay measures.
type recommender interface {
	// add may keep a row until the next call of another method.
	add(dataset.Rating) error
	flush() error
	// position returns that of the row's product in its user's current list, or 0.
	position(dataset.Rating) (int, error)
}

// replay measures the tested cases. It also finds the positions of some others.
func (p *RecommendPlan) replay(ctx context.Context, to recommender, progress Progress, others ...[]ratingCase) error {
	byRow := map[int]*ratingCase{}
	for _, cases := range append(others, p.cases) {
		for i, c := range cases {
			byRow[c.row] = &cases[i]
		}
	}
	err := p.each(ctx, func(row int, r dataset.Rating) (err error) {
		progress(row, p.result.Replayed)
		if c := byRow[row]; c != nil {
			c.granary, err = to.position(r)
		}
		if err != nil {
			return err
		}
		return to.add(r)
	})
	if err != nil {
		return err
	}
	p.result.measure(p.cases)
	return to.flush()
}

// builtIn is the recommender of the kinds user and product.
type builtIn struct {
	*publisher
	includeSeen bool
	batch       []*granaryv1.Event
}

func (b *builtIn) add(r dataset.Rating) error {
	b.batch = append(b.batch, r.Event())
	if len(b.batch) < client.MaxBatchEvents {
		return nil
	}
	return b.flush()
}

func (b *builtIn) flush() error {
	batch := b.batch
	b.batch = nil
	return b.publish(batch)
}

func (b *builtIn) position(r dataset.Rating) (int, error) {
	err := b.flush()
	if err != nil {
		return 0, err
	}
	var list userv1.Recommendations
	query := &userv1.Recommend{Limit: listLength, IncludeSeen: b.includeSeen}
	_, err = client.Query(b.ctx, b.conn, "user/"+r.User, query, &list)
	if err != nil {
		return 0, fmt.Errorf("query user/%s: %w", r.User, err)
	}
	rated := func(p *userv1.Recommendation) bool { return p.GetProduct() == r.Product }
	return 1 + slices.IndexFunc(list.GetProducts(), rated), nil
}
