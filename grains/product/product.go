// Package product is the kind "product": a product's ratings, views, categories and similar products.
//
// Ratings, views and interests come from user grains, and pairs from other products. Clients publish only Categorized,
// Hidden and Unhidden.
//
// Invariant: count, half_stars and the windows equal a recount of the current ratings and of the views, whatever the
// order of their arrival.
package product

import (
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/compute/affinity"
	"github.com/granary-dev/granary/grains/product/recommend"
	"github.com/granary-dev/granary/grains/window"
	productv1 "github.com/granary-dev/granary/proto/granary/product/v1"
)

const (
	maxProductBytes = recommend.MaxNameBytes
	maxHalfStars    = 10
	// maxOthers is part of what [productv1.Interested] promises.
	maxOthers = affinity.MaxDistance
	// maxSuggestions is how many similar products a user is told of.
	maxSuggestions = 20
)

// Kind is the declaration of the kind.
var Kind = grains.Kind[*productv1.Product]{
	Name:    "product",
	Version: 2,
	Doc:     "a product: ratings, views and similar products",
	Handlers: grains.Handlers[*productv1.Product]{
		grains.On(rated).AdminOnly(), grains.On(viewed).AdminOnly(), grains.On(unrated).AdminOnly(),
		grains.On(interested).AdminOnly(), grains.On(withdrawn).AdminOnly(),
		grains.On(together).AdminOnly(), grains.On(apart).AdminOnly(),
		grains.On(categorized), grains.On(hidden), grains.On(unhidden), grains.Query(visibleSimilar).ReadOnly(),
	},
	Earlier:        []grains.Logic[*productv1.Product]{version1},
	Requires:       []*grains.Definition{recommend.Trending},
	ValidatesFirst: true,
}

func rated(t *grains.Turn, s *productv1.Product, e *productv1.Rated) error {
	return applyRating(s, e, recommend.EventTime(t))
}

func viewed(t *grains.Turn, s *productv1.Product, e *productv1.Viewed) error {
	return applyView(s, e, recommend.EventTime(t))
}

// applyRating adds a rating and removes the one that it replaces.
func applyRating(s *productv1.Product, e *productv1.Rated, at int64) error {
	if err := check(e.User, at); err != nil {
		return err
	}
	switch again := e.PreviousHalfStars > 0; {
	case e.HalfStars < 1 || e.HalfStars > maxHalfStars:
		return grains.Rejectf("half_stars is %d; it must be 1 to %d", e.HalfStars, maxHalfStars)
	case e.PreviousHalfStars > maxHalfStars:
		return grains.Rejectf("previous_half_stars is %d; it must be 1 to %d", e.PreviousHalfStars, maxHalfStars)
	case e.PreviousAtMicros < 0:
		return grains.Reject("previous_at_micros is before 1970")
	case again && e.PreviousAtMicros > at:
		return grains.Reject("previous_at_micros is after the new rating's event time")
	case again && (s.Count == 0 || s.HalfStars < uint64(e.PreviousHalfStars)+s.Count-1): // the others have one at least
		return grains.Rejectf("the product has no rating of %d half stars to replace", e.PreviousHalfStars)
	}

	newest := advance(s, at)
	w := ratings(s)
	if e.PreviousHalfStars > 0 {
		s.ChangedCount++
		s.Count--
		s.HalfStars -= uint64(e.PreviousHalfStars)
		w.Remove(newest, window.Hour(e.PreviousAtMicros), int64(e.PreviousHalfStars))
	}
	s.Count++
	s.HalfStars += uint64(e.HalfStars)
	w.Add(newest, window.Hour(at), int64(e.HalfStars))
	s.MeanCentistars = uint32(s.HalfStars * 50 / s.Count)
	return nil
}

func unrated(_ *grains.Turn, s *productv1.Product, e *productv1.Unrated) error {
	if err := check(e.User, e.RatedAtMicros); err != nil {
		return err
	}
	if e.HalfStars < 1 || e.HalfStars > maxHalfStars || s.Count == 0 || s.HalfStars < uint64(e.HalfStars)+s.Count-1 {
		return grains.Rejectf("the product has no rating of %d half stars to remove", e.HalfStars)
	}
	s.Count--
	s.HalfStars -= uint64(e.HalfStars)
	w := ratings(s)
	w.Remove(window.Hour(s.LastAtMicros), window.Hour(e.RatedAtMicros), int64(e.HalfStars))
	s.MeanCentistars = uint32(s.HalfStars * 50 / max(s.Count, 1))
	return nil
}

func applyView(s *productv1.Product, e *productv1.Viewed, at int64) error {
	if err := check(e.User, at); err != nil {
		return err
	}
	newest := advance(s, at)
	w := views(s)
	w.Add(newest, window.Hour(at), 0)
	s.ViewCount++
	return nil
}

// check checks what ratings and views have in common.
func check(user string, atMicros int64) error {
	if err := checkUser(user); err != nil {
		return err
	}
	if atMicros < 0 {
		return grains.Reject("the event time is before 1970")
	}
	return nil
}

func checkUser(user string) error {
	if user == "" {
		return grains.Reject("user is empty")
	}
	if err := grains.CheckKey(user); err != nil {
		return grains.Rejectf("user: %v", err)
	}
	return nil
}

// checkOther checks the key of another product.
func checkOther(t *grains.Turn, field, other string) error {
	switch {
	case other == "":
		return grains.Rejectf("%s is empty", field)
	case len(other) > maxProductBytes:
		return grains.Rejectf("%s has %d bytes; at most %d are allowed", field, len(other), maxProductBytes)
	case other == t.Key():
		return grains.Rejectf("%s is this product itself", field)
	}
	if err := grains.CheckKey(other); err != nil {
		return grains.Rejectf("%s: %v", field, err)
	}
	return nil
}

// advance moves all windows on to a time, and returns the newest hour.
func advance(s *productv1.Product, at int64) (newest uint32) {
	from := window.Hour(s.LastAtMicros)
	s.LastAtMicros = max(s.LastAtMicros, at)
	newest = window.Hour(s.LastAtMicros)
	r, v := ratings(s), views(s)
	r.Advance(from, newest)
	v.Advance(from, newest)
	return newest
}

// ratings is the product's row of hours with ratings, and the windows over it. Its sums are of half stars.
func ratings(s *productv1.Product) window.Series {
	return window.Series{
		Hours: &s.Hours, Counts: &s.HourCounts, Cents: &s.HourHalfStars,
		Spans: [window.MaxSpans]window.Span{
			{Length: window.Day, Count: &s.DayCount, Cents: &s.DayHalfStars},
			{Length: window.Week, Count: &s.WeekCount, Cents: &s.WeekHalfStars},
			{Length: window.Month, Count: &s.MonthCount, Cents: &s.MonthHalfStars},
		},
	}
}

// views is the product's row of hours with views, and the windows over it.
func views(s *productv1.Product) window.Series {
	return window.Series{
		Hours: &s.ViewHours, Counts: &s.ViewHourCounts,
		Spans: [window.MaxSpans]window.Span{
			{Length: window.Day, Count: &s.DayViews},
			{Length: window.Week, Count: &s.WeekViews},
			{Length: window.Month, Count: &s.MonthViews},
		},
	}
}
