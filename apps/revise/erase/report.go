package erase

import (
	"context"
	"slices"

	"github.com/granary-dev/granary/apps/serve/lists"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// maxObstacles bounds those of a response.
const maxObstacles = 100

func (s *survey) addObstacle(text string) {
	if len(s.response.Obstacles) < maxObstacles {
		s.response.Obstacles = appendNew(s.response.Obstacles, text)
	}
}

// report names the features of kept keys whose first event may be erased, and the lists that keep the key.
func (s *survey) report(ctx context.Context) error {
	for _, e := range s.app.Active.Entities {
		if slices.Contains(s.cleared, e.Name) || e == s.active() && len(e.Roles) < 2 {
			continue
		}
		for i, f := range e.Features {
			isErased := s.response.Erased[f.Event] > 0 ||
				s.response.Redacted[f.Event] > 0 && slices.Contains(s.scope.Names, f.Field.GetName())
			if e.Queries[i].Aggregate == appv1.Aggregate_AGGREGATE_FIRST && isErased {
				s.response.Incomplete = appendNew(s.response.Incomplete, e.Name+"."+f.Name)
			}
		}
	}
	return s.findListed(ctx)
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
