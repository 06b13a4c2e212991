package user

import (
	"cmp"
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/product/recommend"
	productv1 "github.com/granary-dev/granary/proto/granary/product/v1"
	userv1 "github.com/granary-dev/granary/proto/granary/user/v1"
)

const (
	defaultLimit = 10
	maxLimit     = 100
	maxExclude   = 1000
	// recentInterests are always read. The older ones are read only if these suggest too little.
	recentInterests = 8
)

// recommendations ranks the products similar to the user's interests together with the trending ones and the user's
// own.
func recommendations(v *grains.View, s *userv1.User, q *userv1.Recommend) (*userv1.Recommendations, error) {
	if err := checkQuery(q); err != nil {
		return nil, err
	}
	limit := int(cmp.Or(q.Limit, defaultLimit))
	awaitTrending := recommend.StartTrending(v, q.Category)
	r := newRanking(s, q)
	defer r.release()
	newestFirst := slices.Clone(s.Interests)
	slices.Reverse(newestFirst)
	for interests := range slices.Chunk(newestFirst, recentInterests) {
		products, err := grains.Read[*productv1.Product](v, "product", interests...)
		if err != nil {
			return nil, err
		}
		for i, product := range products {
			if product.Fans > 0 { // otherwise it was deleted, and must not be named as a reason
				r.addSimilar(interests[i], product)
			}
		}
		if r.hasAllowed(limit) {
			break
		}
	}
	trending, err := awaitTrending()
	if err != nil {
		return nil, err
	}
	r.addTrending(trending)
	if q.IncludeSeen {
		r.addHabits(v.Now)
	}
	return r.firstEligible(v, q.Category, limit)
}

// firstEligible checks candidates against their own grains, so that hiding or deleting a product applies at once. The
// first batch usually suffices. Later ones grow fast enough to reach all candidates within the limits of [grains.Read].
func (r *ranking) firstEligible(v *grains.View, category string, limit int) (*userv1.Recommendations, error) {
	out := &userv1.Recommendations{}
	var last *candidate
	for batch := 3; len(out.Products) < limit; batch *= 4 {
		best := r.best(max(batch, limit-len(out.Products)), last)
		if len(best) == 0 {
			break
		}
		keys := make([]string, len(best))
		for i, c := range best {
			keys[i] = c.product
		}
		products, err := grains.Read[*productv1.Product](v, "product", keys...)
		if err != nil {
			return nil, err
		}
		for i, p := range products {
			inCategory := category == "" || slices.Contains(p.Categories, category)
			if inCategory && !p.Hidden && p.Fans > 0 && len(out.Products) < limit {
				out.Products = append(out.Products, r.recommendation(best[i]))
			}
		}
		last = best[len(best)-1]
	}
	return out, nil
}

func checkQuery(q *userv1.Recommend) error {
	switch {
	case q.Limit > maxLimit:
		return grains.Rejectf("limit is %d; it must be at most %d", q.Limit, maxLimit)
	case len(q.Exclude) > maxExclude:
		return grains.Rejectf("exclude has %d products; at most %d are allowed", len(q.Exclude), maxExclude)
	case q.Category != "":
		return recommend.CheckName("category", q.Category)
	}
	return nil
}
