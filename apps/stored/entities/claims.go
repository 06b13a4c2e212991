package entities

import (
	"cmp"
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/casekind"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

var claimsMethod = shardcall.NewPeek("granary.entity.v1/Claims",
	func(p actors.Peeker, req *pb.InspectRequest) (*pb.ClaimsResponse, error) {
		res := &pb.ClaimsResponse{}
		for _, key := range req.Keys {
			state, _, _, err := p.State(app.CaseKind, key)
			if err != nil {
				return nil, err
			}
			c := state.(*pb.Case)
			for _, claim := range c.Claims {
				if claim == casekind.ClaimInForce(c, claim.Id) {
					res.Claims = append(res.Claims, &pb.Labelling{Key: key, Label: proto.CloneOf(claim)})
				}
			}
		}
		return res, nil
	})

// Claims returns the claims of any scheme that make some cases aliases.
func Claims(ctx context.Context, g *shardcall.Grains, keys []string) (claims []*pb.Labelling, failed error) {
	var waits []func(context.Context) (*pb.ClaimsResponse, error)
	for _, group := range g.GroupByShard(app.CaseKind, keys) {
		for chunk := range slices.Chunk(group.Keys, shardcall.PeekKeys) {
			waits = append(waits, claimsMethod.Start(g.Caller, group.Shard, &pb.InspectRequest{Keys: chunk}))
		}
	}
	for _, wait := range waits {
		res, err := wait(ctx)
		claims = append(claims, res.GetClaims()...)
		failed = cmp.Or(failed, err)
	}
	return claims, failed
}

// FollowAliases returns the keys of some cases, with each alias replaced by the case for which it stands in a version.
func FollowAliases(ctx context.Context, g *shardcall.Grains, v *plan.Version, keys ...string) ([]string, error) {
	if len(v.AliasSchemes) == 0 {
		return keys, nil
	}
	claims, err := Claims(ctx, g, keys)
	claimed := map[string]string{}
	for _, c := range claims {
		if plan.SchemeIn(v.Version, c.Label.Id) != nil {
			claimed[c.Key] = plan.ClaimedCase(c.Key, c.Label)
		}
	}
	followed := make([]string, len(keys))
	for i, key := range keys {
		followed[i] = cmp.Or(claimed[key], key)
	}
	return followed, err
}

// AliasesOf returns the keys of the aliases that have a claim for one of some cases, whether or not it is in force.
func AliasesOf(cases []*pb.Case) (keys []string) {
	for _, c := range cases {
		for _, alias := range c.Aliases {
			keys = append(keys, alias.Key)
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}
