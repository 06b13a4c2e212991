package erase

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/revise/backfill"
	"github.com/granary-dev/granary/apps/revise/erase/scrub"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/system/review"
	"github.com/granary-dev/granary/internal/entry"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// closeOrphans deletes the cases and reviews to which no history has led: those of expired events, and those that wait
// for an event with an erased id. The id of a remnant and its aliases leave the scope instead.
func (s *survey) closeOrphans(ctx context.Context) error {
	if !s.app.State.HasCases {
		return nil
	}
	scrubber, hit := scrub.New(s.scope, s.Grains.Catalog), map[string]bool{}
	for _, run := range s.searches(scrubber, app.CaseKind) {
		err := s.eachRecord(ctx, run, func(whole []entry.Placed) error {
			hit[string(whole[0].Key)] = true
			return nil
		})
		if err != nil {
			return err
		}
	}
	var orphans []grains.Ref
	spared := map[string]bool{}
	for keys := range slices.Chunk(slices.Sorted(maps.Keys(hit)), registry.MaxEvents) {
		cases, err := entities.Cases(ctx, s.Grains, keys)
		if err != nil {
			return err
		}
		for i, c := range cases {
			if c.Remnant != nil {
				spared[keys[i]] = true
			}
			orphans = append(orphans, s.orphansOf(scrubber, keys[i], c)...)
			for _, claim := range c.Claims { // the remnant may come in a later batch
				hit[keys[i]+"\x00"+plan.ClaimedCase(keys[i], claim)] = true
			}
		}
	}
	for pair := range hit {
		if alias, claimed, ok := strings.Cut(pair, "\x00"); ok && spared[claimed] {
			spared[alias] = true
		}
	}
	return s.deleteOrphans(ctx, orphans, spared)
}

func (s *survey) orphansOf(scrubber *scrub.Scrubber, key string, c *pb.Case) (orphans []grains.Ref) {
	lostOwner := c.Opened != nil && c.Opened.Arrived <= s.scope.Through && scrubber.Deletes(app.EntityKind, c.Opened.Owner)
	if !lostOwner && (c.Opened != nil || !scrubber.Deletes(app.CaseKind, key)) {
		return nil
	}
	if flagged := c.Flag.GetReview(); flagged != "" {
		orphans = append(orphans, grains.Ref{Kind: review.KindName, Key: flagged})
	}
	return append(orphans, grains.Ref{Kind: app.CaseKind, Key: key})
}

func (s *survey) deleteOrphans(ctx context.Context, orphans []grains.Ref, spared map[string]bool) error {
	ids := map[string]bool{}
	for key := range spared {
		ids[strings.SplitN(key, "/", 3)[2]] = true
	}
	s.scope.Texts = slices.DeleteFunc(s.scope.Texts, func(text string) bool { return ids[text] })
	for _, grain := range orphans {
		if spared[grain.Key] {
			continue
		}
		if _, err := s.Grains.DeleteGrain(ctx, grain); err != nil {
			return err
		}
	}
	return nil
}

// reopen redacts a review if it is open, and reports whether it was. A redaction would take a seq, and so close it.
func (s *survey) reopen(ctx context.Context, scrubber *scrub.Scrubber, key string) (bool, error) {
	grain := grains.Ref{Kind: review.KindName, Key: key}
	get, err := s.Grains.StartGet(ctx, grain.String())()
	if err != nil || get.Seq > review.OpenSeq {
		return false, err
	}
	data, found, err := scrubber.State(grain, get.State)
	if err != nil || !found.Changed {
		return true, err
	}
	state := &pb.Review{}
	if err := state.UnmarshalVT(data); err != nil {
		return true, err
	}
	s.response.Records++
	if state.Opened.Event.GetOwner() == "" { // its case has expired before its owner was deleted
		_, err := s.Grains.DeleteGrain(ctx, grain)
		return true, err
	}
	return true, backfill.Reopen(ctx, s.Grains, grain.String(), state.Opened)
}
