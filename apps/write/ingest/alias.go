package ingest

import (
	"context"
	"maps"
	"slices"

	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// followAliases waits for the labels that the aliases among some cases forward, and adds the cases that get them.
func (b *Batch) followAliases(ctx context.Context, cases map[string]bool) error {
	if !b.loaded.State.HasAliases {
		return nil
	}
	s, keys := b.service, slices.Sorted(maps.Keys(cases))
	var claims []*pb.Labelling
	err := s.Barrier.Poll(ctx, func() (_ bool, err error) {
		claims, err = entities.Claims(ctx, s.Grains, keys)
		return true, err
	})
	if err != nil || len(claims) == 0 {
		return err
	}
	err = s.Barrier.AwaitFetches(ctx, b.app, s.Grains.ShardsOf(app.CaseKind, keys), cases)
	if err != nil {
		return err
	}
	for _, c := range claims {
		cases[plan.ClaimedCase(c.Key, c.Label)] = true
	}
	return s.Barrier.AwaitGrains(ctx, app.CaseKind, keys, nil)
}

// addAliased lets a step that reaches an alias also reach the cases for which that may stand by then.
func (s *schedule) addAliased(ctx context.Context, uses []labelUse, v caseView) error {
	if len(s.loaded.Active.AliasSchemes) == 0 {
		return nil
	}
	stored, err := entities.Claims(ctx, s.service.Grains, slices.Sorted(maps.Keys(v.given)))
	if s.isOutage(ctx, err) {
		return err
	} else if err != nil {
		maps.Copy(v.unknown, v.given)
	}
	claimed := map[string][]string{}
	add := func(claims []*pb.Labelling) {
		for _, c := range claims {
			if key := plan.ClaimedCase(c.Key, c.Label); !slices.Contains(claimed[c.Key], key) {
				claimed[c.Key] = append(claimed[c.Key], key)
			}
		}
	}
	add(stored)
	for i, use := range uses {
		add(use.claims)
		for _, alias := range use.gives {
			for _, key := range claimed[alias] {
				v.given[key] = true
				if !slices.Contains(uses[i].gives, key) {
					uses[i].gives = append(uses[i].gives, key)
				}
			}
		}
	}
	return nil
}
