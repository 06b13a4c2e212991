package user

import (
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/product/recommend"
	userv1 "github.com/granary-dev/granary/proto/granary/user/v1"
)

// version2 replays old records, so its states and effects must not change. It has no purchases and no habits.
var version2 = grains.Logic[*userv1.User]{Version: 2, Handlers: grains.Handlers[*userv1.User]{
	grains.On(ratedV2), grains.On(viewedV2), grains.On(unratedV2), grains.On(suggested),
	grains.On(hidden), grains.On(unhidden),
}}

func ratedV2(t *grains.Turn, s *userv1.User, e *userv1.Rated) error {
	return applyRating(t, s, e, recommend.EventTime(t), learn)
}

func viewedV2(t *grains.Turn, s *userv1.User, e *userv1.Viewed) error {
	return applyView(t, s, e, recommend.EventTime(t), learn)
}

func unratedV2(t *grains.Turn, s *userv1.User, e *userv1.Unrated) error {
	return removeRating(t, s, e, learn)
}
