package erase

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/kinds/casekind"
	"github.com/granary-dev/granary/grains/app/spec"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Nodes cache some states and records by age, without asking their leaders. A decision, a list or a case could take the
// erased data from there after the sweep. All other caches follow the journal.

// noteCached takes a grain key whose state has lost something.
func (s *survey) noteCached(key string) {
	entity := s.entityOf(key)
	if entity == nil {
		return
	}
	age, file := entity.StaleMicros, s.app.Active.Spec
	for _, r := range file.Rank {
		if spec.EntityOf(file, r.Each).GetName() == entity.Name {
			age = max(age, r.StaleMicros)
		}
	}
	s.cachedFor = max(s.cachedFor, time.Duration(age)*time.Microsecond)
}

// outlastCaches returns once no node uses what it has cached of the grains that were changed so far.
func (s *survey) outlastCaches(ctx context.Context) error {
	for ; s.cachedFor > 0 && ctx.Err() == nil; s.cachedFor -= min(s.cachedFor, reportEvery) {
		s.Grains.Clock.Wait(ctx, nil, min(s.cachedFor, reportEvery))
		s.job.report(ctx, s.job.status.Done)
	}
	if !s.app.State.HasCases {
		return nil
	}
	pending, err := s.Barrier.Reminders(ctx, app.CaseKind, s.name+"/", s.Grains.AllShards())
	for _, reminder := range pending {
		if err == nil && reminder.Event == string(proto.MessageName(&pb.FetchDue{})) {
			err = s.supply(ctx, reminder.Key)
		}
	}
	return err
}

// supply ends a case's wait for its event with a fresh copy. Its next attempt would use that of an earlier, slow read.
func (s *survey) supply(ctx context.Context, key string) error {
	cases, err := entities.Cases(ctx, s.Grains, []string{key})
	if err != nil || !eval.Indexed(cases[0].Opened) {
		return err
	}
	indexed := cases[0].Opened
	record, err := entities.Record(ctx, s.Grains, indexed.Owner, indexed.Seq)
	if record == nil || err != nil {
		if entities.IsExpired(err) {
			return nil
		}
		return err
	}
	open, err := casekind.ResolveStored(indexed, &record.Record)
	if open != nil && err == nil {
		_, err = s.Grains.CommitToAll(ctx, &pb.Fetched{Open: open}, app.CaseGrain(key))
	}
	return err
}
