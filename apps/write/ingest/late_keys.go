package ingest

import (
	"context"
	"maps"
	"slices"

	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/eval"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// findLateKeys forces a prefetch of the keys for which an event of the segment is late, so that a [lateReplay] can
// follow their timelines.
func (s *schedule) findLateKeys(ctx context.Context) {
	s.late = nil
	if !s.mayHaveLateStep() {
		return
	}
	read := map[string]bool{}
	for a := range accessesOf(s.segment) {
		if a.reads {
			read[a.key] = true
		}
	}
	heads, _ := entities.Heads(ctx, s.service.Grains, slices.Sorted(maps.Keys(read))) // or the values stay incomplete
	for a := range accessesOf(s.segment) {
		head, ok := heads[a.key]
		if !ok || a.target == nil || a.at == 0 {
			continue
		}
		raise(&s.times().newest, head.Newest)
		a.late = a.reads && head.Seq <= eval.MaxLateRecords && eval.IsLate(a.at, head.Newest, a.target.Queries)
		if a.late {
			s.options.forced[a.key] = true
		}
		head.Newest = max(head.Newest, a.at)
		heads[a.key] = head
	}
	s.late = &lateReplay{Batch: s.Batch, budget: entities.MaxReplayed}
}

func (s *schedule) mayHaveLateStep() (found bool) {
	for _, e := range s.segment {
		if e.batch.routed.Decider != nil {
			late := e.batch.mayHaveLateEvent(e.batch.events[e.index : e.index+1])
			found = found || late
		}
	}
	return found
}

// startReplays forgets the histories from before the last wave.
func (s *schedule) startReplays(ctx context.Context, steps []*step) (err error) {
	if s.late == nil {
		return nil
	}
	keys := map[string]bool{}
	for a := range accessesOf(steps) {
		if a.late {
			keys[a.key] = true
		}
	}
	s.late.records = map[string][]eventlog.Record{}
	s.late.heads, err = entities.Heads(ctx, s.service.Grains, slices.Sorted(maps.Keys(keys)))
	return err
}

// replayIfLate replaces inexact values by those from the key's history and some further samples, if it can.
func (s *schedule) replayIfLate(ctx context.Context, a *access, further [][]byte) {
	if !a.late || s.late.budget < len(further) {
		return
	}
	row := eval.NewRow(len(a.target.Queries))
	row.Decode(a.values)
	if slices.Max(row.Precisions) == aggregate.Exact {
		return
	}
	added := make([]eventlog.Record, len(further))
	for i, samples := range further {
		update, _ := (&pb.Update{Samples: samples}).MarshalVT() // it cannot fail
		added[i] = eventlog.Record{Type: app.UpdateType, Payload: update}
	}
	s.late.budget -= len(added)
	s.late.added = map[string][]eventlog.Record{a.key: added}
	if s.late.heads[a.key].Seq == 0 {
		s.late.records[a.key] = []eventlog.Record{}
	}
	values := s.late.features(ctx, a.target, a.key, a.at)
	if values != nil {
		a.values = values
	}
}
