package erase

import (
	"context"
	"maps"
	"slices"

	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// withAliases adds the aliases of some cases. The active version decides whose an alias is, if it knows that alias.
func (c *closer) withAliases(ctx context.Context, keys []string, cases []*pb.Case) ([]string, error) {
	claims, err := entities.Claims(ctx, c.grains, entities.AliasesOf(cases))
	claimed := map[string]string{}
	for _, claim := range claims {
		if claimed[claim.Key] == "" || plan.SchemeIn(c.app.State.Active, claim.Label.Id) != nil {
			claimed[claim.Key] = plan.ClaimedCase(claim.Key, claim.Label)
		}
	}
	maps.DeleteFunc(claimed, func(_, key string) bool { return !slices.Contains(keys, key) })
	return slices.Concat(keys, slices.Sorted(maps.Keys(claimed))), err
}
