package erase

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/revise/erase/scrub"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/wire"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func (s *survey) records(ctx context.Context, key string) iter.Seq2[*actors.HistoryRecord, error] {
	shard := s.Grains.Table().Shard("", app.EntityKind, key)
	return s.Grains.Records(ctx, shard, app.EntityKind, actors.History{Key: key})
}

// existing returns those of some grain keys that have a state, in order.
func (s *survey) existing(ctx context.Context, keys ...string) ([]string, error) {
	states := map[string]*pb.Entity{}
	for _, key := range keys {
		states[key] = nil
	}
	err := entities.Inspect(ctx, s.Grains, states)
	maps.DeleteFunc(states, func(_ string, state *pb.Entity) bool { return state.GetBorn() == 0 })
	return slices.Sorted(maps.Keys(states)), err
}

// readErased reads the events that are erased whole, for their texts, keys and actors.
func (s *survey) readErased(ctx context.Context) (err error) {
	s.labelStores, err = s.existing(ctx, s.labelStores...)
	if err != nil {
		return err
	}
	keys := slices.Concat(s.own, s.owners, s.ownerDependents, s.labelStores, s.keptGrains())
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		// Rechecks and marks repeat the JSON of an erased event. The mark of a shown item has its list's type and time.
		texts := map[string]bool{}
		for r, err := range s.records(ctx, key) {
			if err == nil {
				err = s.readRecord(r, texts)
			}
			if err != nil {
				return err
			}
			s.job.report(ctx, 0)
		}
	}
	return nil
}

func (s *survey) readRecord(r *actors.HistoryRecord, texts map[string]bool) error {
	if !wire.HoldsEvent(r.Event) {
		return nil
	}
	id, event := entities.RecordID{Owner: string(r.Key), Seq: r.Seq}, &pb.Event{}
	if err := event.UnmarshalVT(wire.EventOf(r.Event, r.Payload)); err != nil {
		return err
	}
	parent := max(event.Line.GetSeq(), event.Cause.GetParent().GetSeq())
	isCopy := r.Event != app.EventType || event.Mark != nil
	repeats := isCopy && texts[event.Json] || texts[fmt.Sprint(event.Type, event.Mark.GetArrived())]
	if !s.erases(id) && !s.found[id.Owner][parent] && !repeats {
		return nil
	}
	if !s.erased[id.Owner] {
		s.note(id)
		if !texts[event.Json] {
			s.scope.Events = append(s.scope.Events, scrub.EventKey(id.Owner, event.Json))
		}
		texts[event.Json], texts[fmt.Sprint(spec.ShownEvent(event.Type), r.Time)] = true, true
	}
	if !isCopy {
		s.response.Erased[event.Type]++
	}
	s.noteEvent(event)
	applied, err := eventlog.DecodeRecord(r)
	if applied != nil {
		s.linkActors(applied)
	}
	return err
}

// noteEvent takes the texts and keys of an erased event.
func (s *survey) noteEvent(event *pb.Event) {
	s.addRulesOf(&eventlog.Event{Event: event}, s.keyReaders[event.Type], s.clientKey())
	scrub.EachValue(event.Json, func(_ []string, value gjson.Result) {
		if text := scrub.Spelling(value); value.Type == gjson.String && len(text) >= minText {
			s.values[strings.Clone(text)] = true
		}
	})
	for _, key := range s.keysOf(event) {
		s.named[key] = true
	}
	for _, key := range s.app.Active.Parties(event.Type, event.Json) {
		if s.mayBePerson() && len(s.parties) < maxParties && s.entityOf(key) != s.active() {
			s.parties[key] = true
		}
	}
}

// keysOf returns the grain keys that an event reaches in any generation, including the items of its lists.
func (s *survey) keysOf(event *pb.Event) []string {
	keys := s.app.EveryKey(event)
	stored := s.app.Read(event, 0)
	for _, d := range stored.Counted() {
		keys = append(keys, d.Key)
	}
	for i := 0; stored.Event != nil && i < len(stored.Event.Targets); i++ {
		for key := range stored.Event.Targets[i].Lines(stored.Row) {
			keys = append(keys, key)
		}
	}
	return keys
}

// closeFound erases the copies of the found events of an owner that stays. The sweep erases the events themselves.
func (s *survey) closeFound(ctx context.Context, e *erasure, owner string) error {
	f, err := s.newForgetter(ctx, s.app, owner)
	if f == nil || err != nil {
		return err
	}
	f.stays = true
	c := &closer{grains: s.Grains, barrier: s.Barrier, app: s.app, forgetter: f, erasure: e,
		shard: s.Grains.Table().Shard("", app.EntityKind, owner)}
	c.remnants, err = f.remnants(ctx)
	if err != nil {
		return err
	}
	for r, err := range s.records(ctx, owner) {
		if err == nil && s.found[owner][r.Seq] {
			err = c.addRecord(ctx, owner, r)
		}
		if err != nil {
			return err
		}
	}
	return c.flush(ctx)
}
