package user

import (
	"github.com/granary-dev/granary/grains"
	userv1 "github.com/granary-dev/granary/proto/granary/user/v1"
)

// version1 replays old records, so its states and effects must not change. It never unlearns.
var version1 = grains.Logic[*userv1.User]{Version: 1, Handlers: grains.Handlers[*userv1.User]{
	grains.On(ratedV1), grains.On(viewedV1), grains.On(suggested),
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
