package user

import (
	"github.com/granary-dev/granary/grains"
	userv1 "github.com/granary-dev/granary/proto/granary/user/v1"
)

// version1 replays old records, so its states and effects must not change. It never unlearns.
var version1 = grains.Logic[*userv1.User]{Version: 1, Handlers: grains.Handlers[*userv1.User]{
	grains.On(ratedV1), grains.On(viewedV1), grains.On(suggested), grains.Query(recommendV1),
}}

func ratedV1(t *grains.Turn, s *userv1.User, e *userv1.Rated) error {
	return applyRating(t, s, e, t.EventTime().UnixMicro(), learnV1)
}

func viewedV1(t *grains.Turn, s *userv1.User, e *userv1.Viewed) error {
	return applyView(t, s, e, t.EventTime().UnixMicro(), learnV1)
}

func learnV1(t *grains.Turn, s *userv1.User, c change) {
	if c.liked {
		interested(t, s, c.product, c.at, c.before.interested)
	} else {
		dropInterest(s, c.product)
	}
}

// recommendV1 returns the list stored in the state.
func recommendV1(_ *grains.View, s *userv1.User, q *userv1.Recommend) (*userv1.Recommendations, error) {
	if q.Limit > maxNext {
		return nil, grains.Rejectf("limit is %d; it must be at most %d", q.Limit, maxNext)
	}
	if q.Category != "" || len(q.Exclude) > 0 {
		return nil, grains.Reject("category and exclude need version 2, which becomes active when every node has it")
	}
	if q.IncludeSeen {
		return nil, errIncludeSeen
	}
	n := len(s.Next)
	if q.Limit > 0 {
		n = min(n, int(q.Limit))
	}
	out := &userv1.Recommendations{}
	for i, product := range s.Next[:n] {
		out.Products = append(out.Products,
			&userv1.Recommendation{Product: product, Score: s.NextScores[i], Because: s.NextBecause[i]})
	}
	return out, nil
}
