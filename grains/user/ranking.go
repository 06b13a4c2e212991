package user

import (
	"cmp"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/granary-dev/granary/grains/compute/affinity"
	"github.com/granary-dev/granary/grains/portable"
	"github.com/granary-dev/granary/grains/product/recommend"
	productv1 "github.com/granary-dev/granary/proto/granary/product/v1"
	userv1 "github.com/granary-dev/granary/proto/granary/user/v1"
)

// ADR 0022 explains the parameters of the formula.
const (
	// interestDecay is the weight of an interest relative to the next newer one.
	interestDecay = 0.75
	// The product with the highest trend gains trendScore for each unit of the interests' weights, and at least that.
	trendScore = 0.06
	// habitScore is what a habit with a count of 1 gains.
	habitScore = 0.1
	// viewScore is what the newest habit gains if it is a view. It falls by viewDecay with each older habit.
	viewScore, viewDecay = 2, 0.6
	// justPurchased scales the score of a product that was purchased during the current visit.
	justPurchased = 0.1
	visitLength   = time.Hour
)

// ranking sums the scores of the products suggested for a user.
type ranking struct {
	user        *userv1.User
	includeSeen bool
	exclude     []string // ascending
	interests   []string // that were added
	recency     float64  // weight of the next interest
	weights     float64  // sum of the weights of the added interests
	candidates  []candidate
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

func newRanking(user *userv1.User, q *userv1.Recommend) *ranking {
	r := rankings.Get().(*ranking)
	r.user, r.recency = user, 1
	r.exclude, r.includeSeen = slices.Sorted(slices.Values(q.Exclude)), q.IncludeSeen
	return r
}

func (r *ranking) release() {
	clear(r.candidates)
	*r = ranking{candidates: r.candidates[:0]}
	rankings.Put(r)
}

// addSimilar scores the products paired with an interest. Call it for the newest interest first.
func (r *ranking) addSimilar(interest string, s *productv1.Product) {
	scale := affinity.Scale(r.recency, s.Fans)
	r.weights += r.recency
	r.recency = float64(r.recency * interestDecay)
	r.interests = append(r.interests, interest)
	for i, other := range s.Similar {
		c := r.candidate(other)
		score := affinity.Score(scale, recommend.Weight(s, i))
		if i < len(s.SimilarPairedAt) { // version 1 has none
			score = affinity.WithBonus(score, s.PairCount-s.SimilarPairedAt[i])
		}
		if c.score += score; score > c.best {
			c.because, c.best = int32(len(r.interests)), score
		}
	}
}

// addTrending scales with the interests, so that it does not drown out a user who has only one or two.
func (r *ranking) addTrending(partitions []*productv1.Trending) {
	scale, highest := max(trendScore*r.weights, trendScore), 0.0
	for _, p := range partitions {
		if len(p.Trends) > 0 {
			highest = max(highest, p.Trends[0])
		}
	}
	for _, p := range partitions {
		for i, product := range p.Products {
			r.candidate(product).score += float64(scale * portable.Exp(p.Trends[i]-highest))
		}
	}
}

// addHabits scores the user's own products. People soon return to what they viewed, but not to what they just bought.
// Call it last.
func (r *ranking) addHabits(now time.Time) {
	visiting := now.Sub(time.UnixMicro(r.user.ActiveAtMicros)) < visitLength
	view := float64(viewScore)
	for _, h := range slices.Backward(habits(r.user)) {
		c, root := r.candidate(h.Product), math.Sqrt(float64(h.Count))
		c.score += float64(habitScore * root * math.Sqrt(root))
		inVisit := visiting && r.user.LastAtMicros-h.AtMicros < visitLength.Microseconds()
		switch {
		case h.Action == userv1.Action_ACTION_VIEWED:
			c.score += view
		case h.Action == userv1.Action_ACTION_PURCHASED && inVisit:
			c.score *= justPurchased
		}
		view = float64(view * viewDecay)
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
	return !excluded && !hidden && !m.disliked() && (r.includeSeen || !m.seen())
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
	if _, m := recall(r.user, c.product); m.seen() {
		out.Reason = userv1.Reason_REASON_SEEN
	} else if c.because != 0 {
		out.Because, out.Reason = r.interests[c.because-1], userv1.Reason_REASON_LIKED_TOGETHER
	}
	return out
}
