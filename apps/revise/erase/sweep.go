package erase

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/revise/backfill"
	"github.com/granary-dev/granary/apps/revise/erase/scrub"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/cluster/history/search"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/system/review"
	"github.com/granary-dev/granary/internal/entry"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// maxRounds bounds how often a sweep continues with the copies that were made while it ran. A key that still gets
// events would never end them.
const maxRounds = 4

// copyKinds have the records that may copy an event or its values, apart from actors.
var copyKinds = []string{app.EntityKind, app.CaseKind, review.KindName, app.CombinerKind, app.BackfillKind,
	app.TimerKind, app.TimerQueueKind, app.TallyKind, app.LearnerKind}

var timeMethod = shardcall.NewRead("granary.entity.v1/JournalTime", shardcall.JSON,
	func(s *actors.Shard, _ *struct{}) (*int64, error) { return new(s.JournalTime(0)), nil })

// newSearch returns one in the app's grains of some kinds, without needles.
func (s *survey) newSearch(kinds ...string) *search.Search {
	all := &search.Search{Caller: s.Grains.Caller}
	for _, kind := range kinds {
		all.Grains = append(all.Grains, kind+"/"+s.name+"/")
	}
	return all
}

func (s *survey) runSearch(ctx context.Context, run *search.Search, visit func(*search.Page) error) error {
	return run.Run(ctx, func(page *search.Page) error {
		s.job.report(ctx, run.Done())
		return visit(page)
	})
}

// eachRecord visits each matching record or snapshot once.
func (s *survey) eachRecord(ctx context.Context, run *search.Search, visit func([]entry.Placed) error) error {
	return s.runSearch(ctx, run, func(page *search.Page) error {
		for whole := range page.Records() {
			if !page.Owns(&whole[0].Record) {
				continue
			}
			if err := visit(whole); err != nil {
				return err
			}
		}
		return nil
	})
}

// searches returns those that find all that a scrubber may change in some kinds.
func (s *survey) searches(scrubber *scrub.Scrubber, kinds ...string) (all []*search.Search) {
	for needles := range slices.Chunk(scrubber.Needles(), maxNeedles) {
		run := s.newSearch(kinds...)
		run.Needles, run.Skip, all = needles, s.gaps, append(all, run)
	}
	return all
}

// sweep removes the scope from the records and states that stay.
func (s *survey) sweep(ctx context.Context) error {
	for time, err := range timeMethod.OnAll(ctx, s.Grains.Caller, s.Grains.Table(), &struct{}{}) {
		if err != nil {
			return err
		}
		s.scope.Through = max(s.scope.Through, *time)
	}
	if err := s.drain(ctx, s.name, nil); err != nil {
		return err
	}
	if err := s.closeOrphans(ctx); err != nil {
		return err
	}
	scrubber := scrub.New(s.scope, s.Grains.Catalog)
	scrubber.Count = func(r *entry.Record) (*pb.Redacted, error) { return s.count(ctx, r) }
	searches := s.searches(scrubber, copyKinds...)
	for _, key := range s.deletedKeys() {
		s.noteCached(key)
	}
	for round, before := 0, ^uint64(0); round < maxRounds && before != s.response.Records; round++ {
		before = s.response.Records
		for _, run := range searches {
			err := s.runSearch(ctx, run, func(page *search.Page) error { return s.redactPage(ctx, scrubber, page, nil) })
			if err != nil {
				return err
			}
		}
		if s.cachedFor > 0 { // the next round finds what was copied from caches meanwhile
			before = ^uint64(0)
		}
		if err := cmp.Or(s.outlastCaches(ctx), s.restartBackfill(ctx), s.drain(ctx, s.name, nil)); err != nil {
			return err
		}
	}
	return nil
}

// redactPage replaces the records of a page that have anything to remove, except in some grains.
func (s *survey) redactPage(ctx context.Context, scrubber *scrub.Scrubber, page *search.Page, spared map[string]bool,
) error {
	var replaced [][]entry.Placed
	mentions := uint32(0)
	for whole := range page.Records() {
		original := actors.HistoryRecord{Index: whole[0].Index, Record: whole[0].Record}
		kind, key := original.Kind, string(original.Key)
		if scrubber.Deletes(kind, key) && kind != app.CaseKind || spared[scrub.GrainName(kind, key)] {
			continue // these records are of its next life, or a tombstone is on its way here
		}
		found, err := scrubber.Record(whole)
		if err != nil {
			return err
		}
		if event, _ := eventlog.DecodeRecord(&original); event != nil && kind == app.EntityKind && found.Matched {
			s.linkActors(event)
		}
		if found.Mentioned && kind == app.EntityKind && page.Owns(&original.Record) &&
			eventlog.JournaledRecord(&original) != nil {
			mentions++
		}
		if len(found.InSamples) > 0 && kind == app.EntityKind {
			s.noteCached(key)
		}
		reopened := false
		if found.Changed && kind == review.KindName && page.Owns(&original.Record) {
			reopened, err = s.reopen(ctx, scrubber, key)
		}
		if err != nil {
			return err
		}
		if found.Changed && !reopened {
			replaced = append(replaced, whole)
		}
	}
	if err := s.redact(ctx, page, replaced); err != nil {
		return err
	}
	s.response.Mentions += mentions
	return nil
}

// count returns what the event in an owner's record has counted so far.
func (s *survey) count(ctx context.Context, r *entry.Record) (*pb.Redacted, error) {
	event, err := eventlog.DecodeRecord(&actors.HistoryRecord{Record: *r})
	if event == nil {
		return nil, err
	}
	lacks := func(e *eventlog.Event) bool { return len(s.app.Lacking(e.Type, e.Values)) > 0 }
	if event.Provisional || lacks(event) { // later records have its decision or some values
		id := event.RecordID
		joined, err := eventlog.Join{NeedsSupplied: lacks}.Find(ctx, s.Grains, []entities.RecordID{id})
		if err != nil && !entities.IsExpired(err) {
			return nil, err
		}
		if joined[id] != nil && joined[id].Redacted == nil {
			event = joined[id]
		}
	}
	stored := event.Read(s.app.App)
	return &pb.Redacted{Counted: stored.Deliveries(0), Applied: s.app.Newest().Applied}, nil
}

// restartBackfill makes the parts of a running backfill drop the pages that they have read before the redactions.
func (s *survey) restartBackfill(ctx context.Context) error {
	a, err := s.Apps.Read(ctx, s.name)
	if err != nil {
		return err
	}
	for _, p := range backfill.RunningParts(s.name, a) {
		part := &pb.Part{}
		if err := s.Grains.Get(ctx, p.Grain(), part); err != nil {
			return err
		}
		if part.Revision <= 1 || len(part.Ranges) == 0 {
			continue
		}
		empty, err := s.Grains.Event(p.Grain(), &pb.Advance{Revision: part.Revision, Ranges: part.Ranges})
		if err == nil { // it is rejected if the worker has advanced the part, which also ends that page
			_, err = s.Grains.StartCommit(ctx, []actors.Event{empty}, shardcall.CommitOptions{}).Wait(ctx)
		}
		if err != nil {
			return fmt.Errorf("cannot interrupt the backfill: %w", err)
		}
	}
	return nil
}
