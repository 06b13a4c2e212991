package erase

import (
	"context"
	"maps"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/internal/apps/registry"
	"github.com/granary-dev/granary/internal/kinds/app"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
)

// findLabels notes the events that label those of some erased grains, but are stored with another entity or in a shared
// grain. It has to scan, because a case does not know the retracted ones. An event of another key of the same entity
// belongs to that key.
func (s *survey) findLabels(ctx context.Context, owners []string) error {
	if !s.app.State.HasCases || len(s.references.Labels()) == 0 {
		return nil
	}
	cases := map[string]bool{}
	for _, owner := range owners {
		keys, err := s.casesOf(ctx, owner)
		if err != nil {
			return err
		}
		for _, key := range keys {
			cases[key] = true
			s.erased[plan.LabelStore(key)] = true
		}
	}
	types, err := s.labelsElsewhere(ctx)
	if err != nil || len(cases) == 0 {
		return err
	}
	for event, err := range s.search(ctx, types, nil) {
		if err != nil {
			return err
		}
		labelsErased := func(r *plan.Reference) bool { return cases[plan.CaseKey(s.name, r.Labelled, r.Read(event.Json))] }
		_, entity, _ := plan.SplitKey(event.Owner)
		if entity != s.entity.GrainName() && slices.ContainsFunc(types[event.Type], labelsErased) {
			s.noteIndirect(event)
		}
	}
	return nil
}

// labelsElsewhere leaves out the types of events that have always been stored with the entity or in a label store.
func (s *survey) labelsElsewhere(ctx context.Context) (map[string][]*plan.Reference, error) {
	types := s.references.Labels()
	for _, event := range s.app.Active.Events {
		if len(types[event.Name]) != 1 || event.HasOtherOwner(s.entity.GrainName()) {
			continue
		}
		stored, err := s.Locate.NewLocator(ctx, s.app, event)
		if err != nil {
			return nil, err
		}
		if stored.Labelling {
			delete(types, event.Name)
		}
	}
	return types, nil
}

// casesOf returns the keys of the cases whose labels belong to a grain's events, and their aliases.
func (s *survey) casesOf(ctx context.Context, owner string) (all []string, _ error) {
	c := &closer{grains: s.Grains, app: s.app, owners: map[string][]string{}}
	shard, owners := s.Grains.Table().Shard("", app.EntityKind, owner), []string{owner}
	for r, err := range s.Grains.Records(ctx, shard, app.EntityKind, actors.History{Key: owner}) {
		if err != nil {
			return nil, err
		}
		keys, err := app.CasesOf(s.app.App, &r.Record)
		if err != nil {
			return nil, err
		}
		for _, key := range keys {
			c.owners[key] = owners
		}
	}
	for keys := range slices.Chunk(slices.Sorted(maps.Keys(c.owners)), registry.MaxEvents) {
		owned, err := c.ownedCases(ctx, keys)
		if err != nil {
			return nil, err
		}
		all = append(all, owned...)
	}
	return all, nil
}
