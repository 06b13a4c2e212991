package erase

import (
	"bytes"
	"context"
	"maps"
	"math"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/revise/erase/scrub"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/cluster/history/search"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/entry"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A copy of a value does not say whose it is. So a text of the erased events is removed everywhere if nobody else has
// it, as with an email address, and nowhere if somebody does, as with a currency.

const (
	// minText is the length below which a text identifies nobody, unless it is a key.
	minText = 4
	// maxNeedles bound the request of one search.
	maxNeedles = 20_000
)

// findTexts completes the scope.
func (s *survey) findTexts(ctx context.Context) error {
	s.values[s.clientKey()] = true
	for _, key := range s.deletedKeys() {
		s.scope.Grains = append(s.scope.Grains, app.EntityGrain(key))
		if entity := s.entityOf(key); entity != nil && len(entity.Key) == 1 && key != s.key {
			s.values[key[len(entity.Prefix):]] = true
		}
	}
	for _, key := range s.labelStores {
		s.scope.Grains = append(s.scope.Grains, app.EntityGrain(key))
	}
	for key := range s.named {
		s.spareKey(key)
	}
	file, err := s.app.Active.Spec.MarshalVT()
	if err != nil {
		return err
	}
	maps.DeleteFunc(s.values, func(text string, _ bool) bool {
		return len(text) >= minText && bytes.Contains(file, []byte(text)) // a script or an expression may produce it
	})
	for texts := range slices.Chunk(slices.Sorted(maps.Keys(s.values)), maxNeedles) {
		if err := s.spareShared(ctx, texts); err != nil {
			return err
		}
	}
	s.scope.Texts = slices.Sorted(maps.Keys(s.values))
	return nil
}

func (s *survey) deletedKeys() []string { return slices.Concat(s.ownerDependents, s.owners, s.own) }

// spareKey keeps the parts of a grain key that stays.
func (s *survey) spareKey(key string) {
	entity := s.entityOf(key)
	if entity == nil || s.erased[key] || slices.Contains(s.scope.Grains, app.EntityGrain(key)) {
		return
	}
	_, _, written := plan.SplitKey(key)
	parts, _ := entity.KeyValues(written)
	for _, part := range parts {
		delete(s.values, plan.KeyText(part))
	}
}

// spareShared keeps those of some texts that a remaining event has, or a series that the erased events have not
// reached. It also finds the gaps, so that the sweep need not read the whole history again.
func (s *survey) spareShared(ctx context.Context, texts []string) error {
	scope := proto.CloneOf(s.scope)
	scope.Texts, scope.Through = texts, math.MaxInt64
	scrubber, others := scrub.New(scope, s.Grains.Catalog), s.newSearch(app.EntityKind)
	if all := scrubber.Needles(); s.job != nil && len(all) <= maxNeedles {
		s.gaps = search.NewGaps(all)
		others.Note = s.gaps
	}
	known := -1
	update := func() {
		if known == len(s.values) {
			return
		}
		known, others.Needles = len(s.values), nil
		left := slices.DeleteFunc(slices.Clone(texts), func(text string) bool { return !s.values[text] })
		if others.Note != nil {
			narrowed := proto.CloneOf(scope)
			narrowed.Texts = left
			others.Note.WatchOnly(scrub.New(narrowed, s.Grains.Catalog).Needles())
		}
		for _, text := range left {
			for _, spelling := range scrub.Spellings(text) {
				others.Needles = append(others.Needles, []byte(spelling))
			}
		}
	}
	update()
	return s.runSearch(ctx, others, func(page *search.Page) error {
		defer update()
		for whole := range page.Records() {
			if err := s.spareUsed(scrubber, whole); err != nil {
				return err
			}
		}
		return nil
	})
}

func (s *survey) spareUsed(scrubber *scrub.Scrubber, whole []entry.Placed) error {
	r := &actors.HistoryRecord{Index: whole[0].Index, Record: whole[0].Record}
	key := string(r.Key)
	if scrubber.Deletes(app.EntityKind, key) {
		return nil
	}
	found, err := scrubber.Record(whole)
	if err != nil || found.Whole {
		return err
	}
	for _, text := range found.InEvents {
		delete(s.values, text)
	}
	for _, text := range found.InSamples {
		if !s.named[key] && text != s.clientKey() {
			delete(s.values, text)
		}
	}
	if event := eventlog.JournaledRecord(r); event != nil && found.Matched && s.values[s.clientKey()] {
		s.spareOtherKeys(event.Event)
	}
	return nil
}

// spareOtherKeys handles an event in which another entity has an equal key, as when user 42 views item 42.
func (s *survey) spareOtherKeys(event *pb.Event) {
	for _, key := range s.keysOf(event) {
		if entity := s.entityOf(key); entity != nil && len(entity.Key) == 1 {
			s.spareKey(key)
		}
	}
}
