package product

import (
	"math"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/product/recommend"
	productv1 "github.com/granary-dev/granary/proto/granary/product/v1"
	userv1 "github.com/granary-dev/granary/proto/granary/user/v1"
)

// interested counts a fan and starts a pair with each of the fan's preceding interests.
func interested(t *grains.Turn, s *productv1.Product, e *productv1.Interested) error {
	if err := checkInterest(t, e.User, e.Others); err != nil {
		return err
	}
	if !e.Again && s.Fans < math.MaxUint32 {
		raiseTrend(t, s, fanTrend(recommend.EventTime(t)))
		s.Fans++
		compareAll(s)
		for i, other := range e.Others {
			t.Send("product/"+other, newPair(t, s, e.Distances, i))
		}
	}
	reportTrend(t, s)
	suggest(t, s, e.User)
	return nil
}

// withdrawn reverses interested.
func withdrawn(t *grains.Turn, s *productv1.Product, e *productv1.Withdrawn) error {
	if err := checkInterest(t, e.User, e.Others); err != nil {
		return err
	}
	if !e.PairsOnly && s.Fans > 0 {
		lowerTrend(t, s, fanTrend(e.InterestedAtMicros))
		if s.Fans--; s.Fans == 0 {
			s.Trend, s.DormantTrend = 0, 0
		}
		compareAll(s)
		reportTrend(t, s)
	}
	for i, other := range e.Others {
		t.Send("product/"+other, &productv1.Apart{Pair: newPair(t, s, e.Distances, i)})
	}
	return nil
}

func newPair(t *grains.Turn, s *productv1.Product, distances []uint32, i int) *productv1.Together {
	pair := &productv1.Together{Other: t.Key(), Fans: s.Fans}
	if i < len(distances) {
		pair.Distance = distances[i]
	}
	return pair
}

// suggest sends a user the most similar products, from which it fills the field User.next.
func suggest(t *grains.Turn, s *productv1.Product, user string) {
	n := 0
	for n < min(len(s.Similar), maxSuggestions) && s.Similarities[n] > 0 {
		n++
	}
	t.Send("user/"+user, &userv1.Suggested{Product: t.Key(), Others: s.Similar[:n], Similarities: s.Similarities[:n]})
}

func checkInterest(t *grains.Turn, user string, others []string) error {
	if err := checkUser(user); err != nil {
		return err
	}
	if len(others) > maxOthers {
		return grains.Rejectf("others has %d products; at most %d are allowed", len(others), maxOthers)
	}
	for _, other := range others {
		if err := checkOther(t, "others", other); err != nil {
			return err
		}
	}
	return nil
}
