package erase

import (
	"context"
	"maps"
	"slices"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/grains/app/kinds/casekind"
	"github.com/granary-dev/granary/grains/app/plan"
)

// findLabels notes the events that label those that are erased in some grains, but are stored with another entity or in
// a shared grain. It has to scan, because a case does not know the retracted ones. An event of another key of the same
// entity belongs to that key.
func (s *survey) findLabels(ctx context.Context, owners []string) error {
	cases := map[string]bool{}
	for _, owner := range owners {
		keys, err := s.casesOf(ctx, owner)
		if err != nil {
			return err
		}
		for _, key := range keys {
			cases[key] = true
			s.erased[plan.LabelStore(key)] = true
			s.labelStores = append(s.labelStores, plan.LabelStore(key))
		}
	}
	if len(cases) == 0 {
		return nil
	}
	types, err := s.labelsElsewhere(ctx)
	if err != nil {
		return err
	}
	for event, err := range s.search(ctx, types, nil) {
		if err != nil {
			return err
		}
		labelsCase := func(r *plan.Reference) bool { return cases[plan.CaseKey(s.name, r.Labelled, r.Read(event.Json))] }
		_, entity, _ := plan.SplitKey(event.Owner)
		if entity != s.entity.GrainName() && slices.ContainsFunc(types[event.Type], labelsCase) {
			s.note(event.RecordID)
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

// casesOf returns the keys of the cases whose labels belong to a grain's erased or found events, and their aliases.
func (s *survey) casesOf(ctx context.Context, owner string) (all []string, _ error) {
	if !s.app.State.HasCases || len(s.references.Labels()) == 0 {
		return nil, nil
	}
	c := &closer{grains: s.Grains, app: s.app, owners: map[string][]string{}}
	owners := []string{owner}
	for r, err := range s.records(ctx, owner) {
		if err != nil {
			return nil, err
		}
		if !s.found[owner][r.Seq] && !s.erased[owner] {
			continue
		}
		keys, err := casekind.CasesOf(s.app.App, &r.Record)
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
