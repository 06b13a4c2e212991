package user

import (
	"cmp"
	"math"
	"slices"
	"sync"

	"github.com/granary-dev/granary/grains/portable"
	"github.com/granary-dev/granary/internal/kinds/recommend"
	productv1 "github.com/granary-dev/granary/proto/granary/product/v1"
	userv1 "github.com/granary-dev/granary/proto/granary/user/v1"
)

const (
	// interestDecay is the weight of an interest relative to the next newer one.
	interestDecay = 0.8
	// trendingScore is what the product with the highest trend gains.
	trendingScore = 0.4
)

// ranking sums the scores of the products suggested for a user.
type ranking struct {
	user       *userv1.User
	exclude    []string // ascending
	interests  []string // that were added
	recency    float64  // weight of the next interest
	candidates []candidate
	// buckets index the candidates by product. There are usually about 600.
	buckets [1024]int32
}

// A candidate refers to list elements by their index plus one, and to none by 0.
type candidate struct {
	product string
	score   float64
	best    float64 // the most that one interest added
	because int32   // that interest
	next    int32   // candidate in the same bucket
}

// rankings are reused, because they would be half of what a query allocates.
var rankings = sync.Pool{New: func() any { return new(ranking) }}

func newRanking(user *userv1.User, exclude []string) *ranking {
	r := rankings.Get().(*ranking)
	r.user, r.exclude, r.recency = user, slices.Sorted(slices.Values(exclude)), 1
	return r
}

func (r *ranking) release() {
	clear(r.candidates)
	*r = ranking{candidates: r.candidates[:0]}
	rankings.Put(r)
}

// addSimilar scores the products paired with an interest. Call it for the newest interest first.
func (r *ranking) addSimilar(interest string, s *productv1.Product) {
	scale := r.recency / math.Sqrt(float64(max(s.Fans, 1)))
	r.recency *= interestDecay
	r.interests = append(r.interests, interest)
	for i, other := range s.Similar {
		c := r.candidate(other)
		// The power 3/4 favours products that several interests agree on.
		root := math.Sqrt(float64(recommend.Weight(s, i)) / recommend.MaxWeight)
		score := float64(scale * root * math.Sqrt(root))
		if c.score += score; score > c.best {
			c.because, c.best = int32(len(r.interests)), score
		}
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
			r.candidate(product).score += float64(trendingScore * portable.Exp(p.Trends[i]-highest))
		}
	}
}

// candidate finds or adds a product.
func (r *ranking) candidate(product string) *candidate {
	bucket := &r.buckets[hashProduct(product)%uint64(len(r.buckets))]
	for i := *bucket; i != 0; i = r.candidates[i-1].next {
		if c := &r.candidates[i-1]; c.product == product {
			return c
		}
	}
	r.candidates = append(r.candidates, candidate{product: product, next: *bucket})
	*bucket = int32(len(r.candidates))
	return &r.candidates[*bucket-1]
}

// allowed reports whether the user and the request allow a product to be recommended.
func (r *ranking) allowed(product string) bool {
	_, excluded := slices.BinarySearch(r.exclude, product)
	_, hidden := slices.BinarySearch(r.user.Hidden, product)
	_, m := recall(r.user, product)
	return !excluded && !hidden && !m.seen()
}

// hasAllowed reports whether at least n candidates are allowed.
func (r *ranking) hasAllowed(n int) bool {
	for i := 0; i < len(r.candidates) && n > 0; i++ {
		if r.allowed(r.candidates[i].product) {
			n--
		}
	}
	return n == 0
}

// best returns up to n allowed candidates that rank below after, which may be nil, in order. A query seldom needs more
// than a few of hundreds, so most are neither sorted nor checked.
func (r *ranking) best(n int, after *candidate) []*candidate {
	best := make([]*candidate, 0, min(n, len(r.candidates)))
	for i := range r.candidates {
		c := &r.candidates[i]
		if len(best) == n && compareCandidates(c, best[n-1]) > 0 ||
			after != nil && compareCandidates(c, after) <= 0 || !r.allowed(c.product) {
			continue
		}
		at, _ := slices.BinarySearchFunc(best, c, compareCandidates)
		best = slices.Insert(best[:min(len(best), n-1)], at, c)
	}
	return best
}

func compareCandidates(a, b *candidate) int {
	if a.score != b.score {
		return cmp.Compare(b.score, a.score)
	}
	return cmp.Compare(a.product, b.product)
}

func (r *ranking) recommendation(c *candidate) *userv1.Recommendation {
	score := uint32(min(max(1000*c.score, 1), math.MaxUint32))
	out := &userv1.Recommendation{Product: c.product, Score: score, Reason: userv1.Reason_REASON_TRENDING}
	if c.because != 0 {
		out.Because, out.Reason = r.interests[c.because-1], userv1.Reason_REASON_LIKED_TOGETHER
	}
	return out
}
