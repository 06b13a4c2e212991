// Package user is the kind "user": one user's ratings, views, purchases and recommendations.
//
// A user sends each interest to its product, paired with the preceding ones, and logs it so that it can be withdrawn.
// The query Recommend ranks what those products and the trending lists hold at the time of the read.
//
// Invariant: count and half_stars equal a recount of the current ratings, as far as the memory reaches. Of several
// ratings of one product the one with the latest event time is current, and of equal ones the last to arrive.
package user

import (
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/compute/affinity"
	"github.com/granary-dev/granary/grains/product/recommend"
	productv1 "github.com/granary-dev/granary/proto/granary/product/v1"
	userv1 "github.com/granary-dev/granary/proto/granary/user/v1"
)

const (
	maxHalfStars = 10
	// liked is the least rating that shows an interest: four stars, as is usual for data with five.
	liked = 8
	// maxTogether bounds what one interest costs: it is told together with so many interests before it, and each of them
	// is two sends between products.
	maxTogether = affinity.MaxDistance
)

// Kind is the declaration of the kind.
var Kind = grains.Kind[*userv1.User]{
	Name:    "user",
	Version: 3,
	Doc:     "a user: rated, viewed and purchased products, interests and recommendations",
	Handlers: grains.Handlers[*userv1.User]{
		grains.On(rated), grains.On(viewed), grains.On(purchased), grains.On(unrated),
		grains.On(suggested).AdminOnly(), grains.On(hidden), grains.On(unhidden),
		grains.Query(recommendations).ReadOnly(),
	},
	Earlier:        []grains.Logic[*userv1.User]{version1, version2},
	Requires:       []*grains.Definition{recommend.Trending},
	ValidatesFirst: true,
}

// A learner applies the start or end of an interest. It is the part of a turn that differs between versions.
type learner func(t *grains.Turn, s *userv1.User, c change)

// change is what an event says about the interest in a product.
type change struct {
	product string
	at      int64
	action  userv1.Action
	liked   bool
	before  memory
}

func rated(t *grains.Turn, s *userv1.User, e *userv1.Rated) error {
	return applyRating(t, s, e, recommend.EventTime(t), learnWithHabits)
}

func viewed(t *grains.Turn, s *userv1.User, e *userv1.Viewed) error {
	return applyView(t, s, e, recommend.EventTime(t), learnWithHabits)
}

// purchased sends the product nothing but the interest, so it does not depend on the product's version.
func purchased(t *grains.Turn, s *userv1.User, e *userv1.Purchased) error {
	at := recommend.EventTime(t)
	if err := check(e.Product, at); err != nil {
		return err
	}
	clock(s, at)
	s.PurchaseCount++
	implyInterest(t, s, e.Product, at, userv1.Action_ACTION_PURCHASED, learnWithHabits)
	return nil
}

func unrated(t *grains.Turn, s *userv1.User, e *userv1.Unrated) error {
	return removeRating(t, s, e, learnWithHabits)
}

// applyRating stores a rating and forwards it to the product.
func applyRating(t *grains.Turn, s *userv1.User, e *userv1.Rated, at int64, learn learner) error {
	if err := check(e.Product, at); err != nil {
		return err
	}
	if e.HalfStars < 1 || e.HalfStars > maxHalfStars {
		return grains.Rejectf("half_stars is %d; it must be 1 to %d", e.HalfStars, maxHalfStars)
	}

	clock(s, at)
	k, before := recall(s, e.Product)
	if before.supersedes(at) {
		s.OutdatedCount++
		return nil
	}
	told := &productv1.Rated{User: t.Key(), HalfStars: e.HalfStars}
	if before.halfStars > 0 {
		s.ChangedCount++
		s.HalfStars -= uint64(before.halfStars)
		told.PreviousHalfStars, told.PreviousAtMicros = before.halfStars, before.at
	} else {
		s.Count++
	}
	s.HalfStars += uint64(e.HalfStars)
	now := memory{at: at, halfStars: e.HalfStars, interested: before.interested || e.HalfStars >= liked}
	t.Send("product/"+e.Product, told)

	remember(s, k, now)
	forgetSuggestion(s, e.Product)
	learn(t, s, change{e.Product, at, userv1.Action_ACTION_RATED, e.HalfStars >= liked, before})
	rank(s)
	return nil
}

// applyView counts a view and forwards it to the product.
func applyView(t *grains.Turn, s *userv1.User, e *userv1.Viewed, at int64, learn learner) error {
	if err := check(e.Product, at); err != nil {
		return err
	}

	clock(s, at)
	s.ViewCount++
	t.Send("product/"+e.Product, &productv1.Viewed{User: t.Key()})
	implyInterest(t, s, e.Product, at, userv1.Action_ACTION_VIEWED, learn)
	return nil
}

// implyInterest takes a view or purchase as an interest, unless a rating says otherwise.
func implyInterest(t *grains.Turn, s *userv1.User, product string, at int64, action userv1.Action, learn learner) {
	k, before := recall(s, product)
	if before.disliked() || before.removed && before.at > at {
		return
	}
	now := memory{at: before.at, halfStars: before.halfStars, interested: true, removed: before.removed}
	if !before.known {
		now.at = at
	}
	remember(s, k, now)
	forgetSuggestion(s, product)
	learn(t, s, change{product, at, action, true, before})
	rank(s)
}

// removeRating remembers the removal, because an older rating may still arrive.
func removeRating(t *grains.Turn, s *userv1.User, e *userv1.Unrated, learn learner) error {
	at := recommend.EventTime(t)
	if err := check(e.Product, at); err != nil {
		return err
	}
	clock(s, at)
	k, before := recall(s, e.Product)
	if before.supersedes(at) {
		s.OutdatedCount++
		return nil
	}
	if before.halfStars > 0 {
		s.Count--
		s.HalfStars -= uint64(before.halfStars)
		t.Send("product/"+e.Product,
			&productv1.Unrated{User: t.Key(), HalfStars: before.halfStars, RatedAtMicros: before.at})
	}
	remember(s, k, memory{at: at, interested: before.interested, removed: true})
	learn(t, s, change{product: e.Product, at: at, before: before})
	rank(s)
	return nil
}

// suggested takes in what a product answers, if it is still among the interests.
func suggested(_ *grains.Turn, s *userv1.User, e *userv1.Suggested) error {
	if err := recommend.CheckName("product", e.Product); err != nil {
		return err
	}
	if len(e.Others) > maxSuggestions || len(e.Others) != len(e.Similarities) {
		return grains.Rejectf(
			"%d others with %d similarities; the lengths must be equal and at most %d", len(e.Others),
			len(e.Similarities), maxSuggestions)
	}
	for i, other := range e.Others {
		if err := recommend.CheckName("others", other); err != nil {
			return err
		}
		if slices.Contains(e.Others[:i], other) {
			return grains.Reject("others contains a duplicate product")
		}
		if e.Similarities[i] < 1 || e.Similarities[i] > maxSimilarity {
			return grains.Rejectf("similarities contains %d; values must be 1 to %d", e.Similarities[i], maxSimilarity)
		}
	}
	takeSuggestions(s, e)
	rank(s)
	return nil
}

// check checks what ratings, views and purchases have in common.
func check(product string, atMicros int64) error {
	if err := recommend.CheckName("product", product); err != nil {
		return err
	}
	if atMicros < 0 {
		return grains.Reject("the event time is before 1970")
	}
	return nil
}

// clock moves the first and the newest time.
func clock(s *userv1.User, at int64) {
	if s.Count == 0 && s.ViewCount == 0 && len(s.KnownHashes) == 0 {
		s.FirstAtMicros, s.LastAtMicros = at, at
	}
	s.FirstAtMicros, s.LastAtMicros = min(s.FirstAtMicros, at), max(s.LastAtMicros, at)
}
