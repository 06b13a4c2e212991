package gateway

import (
	"context"

	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/gateway/overview"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// moveShard is ClusterService.MoveShard.
func (g *Gateway) moveShard(ctx context.Context, req *granaryv1.MoveShardRequest) (*granaryv1.MoveShardResponse, error) {
	switch {
	case req.GetShard() == 0:
		return nil, answer.Invalid(answer.UnknownShard, "shard", "a shard id is required; ids start at 1")
	case req.GetFrom() == "":
		return nil, answer.Invalid(answer.UnknownNode, "from", "the id or name of the source node is required")
	case req.GetTo() == "":
		return nil, answer.Invalid(answer.UnknownNode, "to", "the id or name of the destination node is required")
	}
	m, err := g.opts.Cluster.Move(ctx, req.GetShard(), req.GetFrom(), req.GetTo())
	if err != nil {
		return nil, err
	}
	return &granaryv1.MoveShardResponse{Shard: m.Shard, From: m.From, To: m.To, Version: m.Version, HeldUntil: timeOf(m.HeldUntil)}, nil
}

// plan is ClusterService.Plan.
func (g *Gateway) plan(context.Context, *granaryv1.PlanRequest) (*granaryv1.PlanResponse, error) {
	p := g.opts.Cluster.Plan()
	return &granaryv1.PlanResponse{Next: plannedChanges(p.Next), Waits: p.Waits, Recent: plannedChanges(p.Recent)}, nil
}

func plannedChanges(all []overview.PlannedChange) (out []*granaryv1.PlannedChange) {
	for _, c := range all {
		out = append(out, &granaryv1.PlannedChange{Why: c.Why, Shard: c.Shard, Time: timeOf(c.At)})
	}
	return out
}
