package user

import (
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/product/recommend"
	userv1 "github.com/granary-dev/granary/proto/granary/user/v1"
)

const maxHidden = 2000

func hidden(_ *grains.Turn, s *userv1.User, e *userv1.Hidden) error {
	if err := recommend.CheckName("product", e.Product); err != nil {
		return err
	}
	i, found := slices.BinarySearch(s.Hidden, e.Product)
	if found {
		return nil
	}
	if len(s.Hidden) >= maxHidden {
		return grains.Rejectf("the user has hidden %d products, which is the limit; unhide one first", maxHidden)
	}
	s.Hidden = slices.Insert(s.Hidden, i, e.Product)
	return nil
}

func unhidden(_ *grains.Turn, s *userv1.User, e *userv1.Unhidden) error {
	if err := recommend.CheckName("product", e.Product); err != nil {
		return err
	}
	if i, found := slices.BinarySearch(s.Hidden, e.Product); found {
		s.Hidden = slices.Delete(s.Hidden, i, i+1)
	}
	return nil
}
