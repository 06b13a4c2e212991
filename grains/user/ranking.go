package user

import (
	"cmp"
	"math"
	"slices"

	"github.com/granary-dev/granary/grains/portable"
	"github.com/granary-dev/granary/internal/recommend"
	productv1 "github.com/granary-dev/granary/proto/granary/product/v1"
	userv1 "github.com/granary-dev/granary/proto/granary/user/v1"
)

const (
	// interestDecay is the weight of an interest relative to the next newer one.
	interestDecay = 0.8
	// trendingScore is what the product with the highest trend gains.
	trendingScore = 0.4
	// excluded is the index of a product that must not be recommended.
	excluded = -1
)

// ranking sums the scores of the products that may be recommended to a user.
type ranking struct {
	user       *userv1.User
	candidates []candidate
	index      map[string]int
	recency    float64 // weight of the next interest
}

type candidate struct {
	product string
	score   float64
	because string  // the interest that added most
	best    float64 // what it added
}

func newRanking(user *userv1.User, exclude []string, capacity int) *ranking {
	r := &ranking{
		user: user, recency: 1,
		candidates: make([]candidate, 0, capacity), index: make(map[string]int, capacity),
	}
	for _, product := range slices.Concat(exclude, user.Hidden) {
		r.index[product] = excluded
	}
	return r
}

// addSimilar scores the products paired with an interest. Call it for the newest interest first.
func (r *ranking) addSimilar(interest string, s *productv1.Product) {
	scale := r.recency / math.Sqrt(float64(max(s.Fans, 1)))
	r.recency *= interestDecay
	for i, other := range s.Similar {
		// The power 3/4 favours products that several interests agree on.
		root := math.Sqrt(float64(recommend.Weight(s, i)) / recommend.MaxWeight)
		r.add(other, float64(scale*root*math.Sqrt(root)), interest)
	}
}

func (r *ranking) addTrending(partitions []*productv1.Trending) {
	highest := 0.0
	for _, p := range partitions {
		if len(p.Trends) > 0 {
			highest = max(highest, p.Trends[0])
		}
	}
	for _, p := range partitions {
		for i, product := range p.Products {
			r.add(product, float64(trendingScore*portable.Exp(p.Trends[i]-highest)), "")
		}
	}
}

func (r *ranking) add(product string, score float64, interest string) {
	i, ok := r.index[product]
	if !ok {
		i = excluded
		if _, m := recall(r.user, product); !m.seen() {
			i = len(r.candidates)
			r.candidates = append(r.candidates, candidate{product: product})
		}
		r.index[product] = i
	}
	if i == excluded {
		return
	}
	c := &r.candidates[i]
	c.score += score
	if interest != "" && score > c.best {
		c.because, c.best = interest, score
	}
}

// sortBest moves the n best candidates to the front, in order. A query seldom needs more than a few of hundreds.
func sortBest(all []candidate, n int) {
	best := all[:n]
	slices.SortFunc(best, compareCandidates)
	for i := n; i < len(all); i++ {
		if c := all[i]; compareCandidates(c, best[n-1]) < 0 {
			at, _ := slices.BinarySearchFunc(best, c, compareCandidates)
			all[i] = best[n-1]
			copy(best[at+1:], best[at:])
			best[at] = c
		}
	}
}

func compareCandidates(a, b candidate) int {
	if a.score != b.score {
		return cmp.Compare(b.score, a.score)
	}
	return cmp.Compare(a.product, b.product)
}

func (c candidate) recommendation() *userv1.Recommendation {
	reason := userv1.Reason_REASON_LIKED_TOGETHER
	if c.because == "" {
		reason = userv1.Reason_REASON_TRENDING
	}
	score := uint32(min(max(1000*c.score, 1), math.MaxUint32))
	return &userv1.Recommendation{Product: c.product, Score: score, Because: c.because, Reason: reason}
}
