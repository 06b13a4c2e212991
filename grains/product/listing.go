package product

import (
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/product/recommend"
	productv1 "github.com/granary-dev/granary/proto/granary/product/v1"
)

const maxCategories = 16

func categorized(t *grains.Turn, s *productv1.Product, e *productv1.Categorized) error {
	if len(e.Categories) > maxCategories {
		return grains.Rejectf("categories has %d names; at most %d are allowed", len(e.Categories), maxCategories)
	}
	for _, category := range e.Categories {
		if err := recommend.CheckName("a category", category); err != nil {
			return err
		}
	}
	for _, former := range s.Categories {
		if s.ReportedTrend != 0 && !slices.Contains(e.Categories, former) {
			recommend.ReportTrend(t, former, 0)
		}
	}
	s.Categories = slices.Compact(slices.Sorted(slices.Values(e.Categories)))
	s.ReportedTrend = 0 // the new lists have had no report
	reportTrend(t, s)
	return nil
}

func hidden(t *grains.Turn, s *productv1.Product, _ *productv1.Hidden) error {
	s.Hidden = true
	reportTrend(t, s)
	return nil
}

func unhidden(t *grains.Turn, s *productv1.Product, _ *productv1.Unhidden) error {
	s.Hidden = false
	reportTrend(t, s)
	return nil
}
