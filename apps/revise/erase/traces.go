package erase

import (
	"context"
	"slices"

	"github.com/granary-dev/granary/apps/serve/lists"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// findTraces names the places that may keep the key or its values outside of events. They outlast the key, so it
// need not exist.
func (s *survey) findTraces(ctx context.Context) error {
	erased := []*plan.Entity{s.active()}
	for _, key := range s.owners {
		erased = append(erased, s.entityOf(key))
	}
	res, v := s.response, s.app.Active
	for _, entity := range v.Entities {
		if !slices.Contains(erased, entity) {
			continue
		}
		counting, timers := v.Recipients(entity)
		res.CopiedBy = appendNew(res.CopiedBy, v.CopiedBy(entity)...)
		res.CountedBy = appendNew(res.CountedBy, counting...)
		res.CountedBy = appendNew(res.CountedBy, s.everCounting(entity)...)
		res.Timers = appendNew(res.Timers, timers...)
	}
	isCleared := func(name string) bool { return slices.Contains(s.cleared, name) }
	res.CountedBy = slices.DeleteFunc(res.CountedBy, isCleared)
	res.Incomplete = s.incompleteFeatures(erased)
	return s.findListed(ctx)
}

// everCounting names the entities that have counted an entity's events in any version. An edit leaves their histories.
func (s *survey) everCounting(entity *plan.Entity) []string {
	names := s.references.Counting(entity.GrainName())
	for i, name := range names {
		if active := s.app.Active.ByGrainName(name); active != nil {
			names[i] = active.Name
		}
	}
	return names
}

// findListed names the lists with the key. They keep it, so that an erasure request cannot lift a block.
func (s *survey) findListed(ctx context.Context) error {
	entity, key := s.app.NameOf(s.key)
	requests := []*appv1.GetListRowsRequest{
		{App: s.name, List: spec.BlockList, Find: entity + "/" + key},
		{App: s.name, List: spec.AllowList, Find: entity + "/" + key},
	}
	for _, l := range s.app.Active.Spec.Lists {
		if !l.Cidr {
			requests = append(requests, &appv1.GetListRowsRequest{App: s.name, List: l.Name, Find: key})
		}
	}
	for _, req := range requests {
		found, _, err := s.Lists.Rows(ctx, req, "", 1)
		if err != nil && answer.Of(err).Reason != lists.InvalidList { // the list may still have an earlier version's ranges
			return err
		}
		if len(found.GetRows()) > 0 {
			s.response.Lists = append(s.response.Lists, req.List)
		}
	}
	return nil
}

func appendNew(names []string, more ...string) []string {
	for _, name := range more {
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}
