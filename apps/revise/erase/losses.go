package erase

import (
	"context"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/entitykind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/entry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	// maxInspected records are divided among the kept grains, and again among the keys that may be personal.
	maxInspected = 200_000
	// maxIDs fit in a printed command.
	maxIDs = 100
)

// contents describes a kept grain, as in [appv1.RemainingEvents]. Its maps go by the type of event.
type contents struct {
	others  map[string]uint32
	ids     map[string][]string
	partial bool
}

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

// countErased counts the events that the deletion erases, and notes their keys and actors.
func (s *survey) countErased(ctx context.Context) error {
	stores, err := s.existing(ctx, s.labelStores...)
	if err != nil {
		return err
	}
	keys := slices.Concat(s.own, s.owners, stores)
	slices.Sort(keys)
	s.response.Erased = map[string]uint32{}
	for _, key := range slices.Compact(keys) {
		for r, err := range s.records(ctx, key) {
			if err == nil {
				err = s.noteActors(r, func(*eventlog.Event) bool { return true })
			}
			if err != nil {
				return err
			}
			if event := eventlog.JournaledRecord(r); event != nil {
				s.response.Erased[strings.Clone(event.Type)]++
				s.noteKeys(event)
			}
		}
	}
	return nil
}

// inspectKept finds what the deletion of each kept grain would lose, and what can be retracted instead.
func (s *survey) inspectKept(ctx context.Context) (err error) {
	keys := s.keptGrains()
	keys = keys[:min(len(keys), maxListed)]
	for _, key := range keys {
		s.kept[key], err = s.inspect(ctx, key, maxInspected/len(keys))
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *survey) inspect(ctx context.Context, key string, limit int) (contents, error) {
	c, state := contents{others: map[string]uint32{}, ids: map[string][]string{}}, &pb.Entity{}
	err := s.Grains.Get(ctx, app.EntityGrain(key), state)
	if err != nil && answer.Of(err).Reason != answer.LogicMissing {
		return c, err
	}
	isOfKey := s.selectFound(key)
	for r, err := range s.records(ctx, key) {
		if err == nil {
			err = s.noteActors(r, isOfKey)
		}
		if err != nil || limit == 0 {
			c.partial = true
			return c, err
		}
		limit--
		event := eventlog.JournaledRecord(r)
		if event == nil {
			continue
		}
		found, isFound := s.found[key][r.Seq]
		if !isFound {
			c.others[strings.Clone(event.Type)]++
			continue
		}
		s.noteKeys(event)
		id := s.retractionID(event)
		counts := r.Type == entry.Input && !entitykind.Retracted(state, r.Seq)
		if id != "" && counts && len(c.ids[found.name]) < maxIDs {
			c.ids[found.name] = appendNew(c.ids[found.name], strings.Clone(id))
		}
	}
	return c, nil
}

// retractionID returns "" unless the event can be retracted by an id of its own.
func (s *survey) retractionID(event *eventlog.Event) string {
	e := s.app.Active.Event(event.Type)
	if e == nil || e.Ranker != nil || e.Parent != "" || !s.mayBePerson() {
		return ""
	}
	return e.ID(e.Read(event.Json))
}

// incompleteFeatures names the features of kept keys whose first event may be erased.
func (s *survey) incompleteFeatures(erased []*plan.Entity) (names []string) {
	for _, e := range s.app.Active.Entities {
		if slices.Contains(s.cleared, e.Name) || slices.Contains(erased, e) && len(e.Roles) < 2 {
			continue
		}
		for i, f := range e.Features {
			if e.Queries[i].Aggregate == appv1.Aggregate_AGGREGATE_FIRST && s.response.Erased[f.Event] > 0 {
				names = appendNew(names, e.Name+"."+f.Name)
			}
		}
	}
	return names
}
