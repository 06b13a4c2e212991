package gateway

import (
	"context"
	"slices"
	"strings"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/gateway/answer"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// repair is RepairService.Repair.
func (g *Gateway) repair(ctx context.Context, req *granaryv1.RepairRequest) (*granaryv1.RepairResponse, error) {
	kind, key, shard, err := g.named(req.GetGrain())
	if err != nil {
		return nil, err
	}
	if _, known := granaryv1.RepairMode_name[int32(req.GetMode())]; !known {
		return nil, answer.Invalid(answer.InvalidMode, "mode",
			"%d is not a repair mode; use REPAIR_MODE_REPLAY or REPAIR_MODE_RESET", req.GetMode())
	}
	r := &actors.Repair{Reset: req.GetMode() == granaryv1.RepairMode_REPAIR_MODE_RESET, DryRun: req.GetDryRun()}
	in := &actors.Settle{Kind: kind.Name, Key: key, Repair: r}
	if err := g.awaitSettle(ctx, shard, in); err != nil {
		return nil, err
	}
	return &granaryv1.RepairResponse{Seq: in.Result.Seq, Position: answer.Position(in.Result.Position),
		BaseSeq: r.Base, Replayed: r.Replayed, Skipped: r.Skipped}, nil
}

// listSuspended is RepairService.ListSuspended.
func (g *Gateway) listSuspended(
	ctx context.Context, req *granaryv1.ListSuspendedRequest,
) (*granaryv1.ListSuspendedResponse, error) {
	if req.GetKind() != "" {
		if _, refusal := g.intake.Kind("kind", req.GetKind()); refusal != nil {
			return nil, refusal
		}
	}
	limit, err := pageSize(req.GetPageSize())
	if err != nil {
		return nil, err
	}
	page := listPage{prefix: req.GetKind()} // pages of GrainService.List always have a kind, so tokens differ
	want := actors.Suspensions{Kind: req.GetKind(), Limit: limit + 1}
	if req.GetPageToken() != "" {
		if want.After, err = page.parse(req.GetPageToken()); err != nil {
			return nil, err
		}
	}
	found, err := g.findSuspended(ctx, want)
	if err != nil {
		return nil, err
	}
	out := &granaryv1.ListSuspendedResponse{}
	if len(found) > limit {
		found = found[:limit]
		out.NextPageToken = page.token(found[limit-1].Grain)
	}
	for _, s := range found {
		out.Grains = append(out.Grains, &granaryv1.SuspendedGrain{Grain: s.Grain, Reason: s.Reason})
	}
	return out, nil
}

// findSuspended merges the suspended grains of all shards.
func (g *Gateway) findSuspended(ctx context.Context, want actors.Suspensions) (found []actors.Suspension, err error) {
	reads := make([]actors.Read, g.router.Table().Len())
	done := make([]<-chan struct{}, len(reads))
	for i := range reads {
		l := want
		reads[i].Suspensions = &l
		if done[i], err = g.ask(uint64(i+1), &reads[i]); err != nil {
			return nil, answer.Routing(err)
		}
	}
	for i := range reads {
		// A leader of an older release refuses the read as LOGIC_MISSING, and suspends no grains.
		if err := finished(ctx, &reads[i], done[i]); err != nil && answer.Of(err).Reason != answer.LogicMissing {
			return nil, err
		}
		found = append(found, reads[i].Suspensions.Found...)
	}
	slices.SortFunc(found, func(a, b actors.Suspension) int { return strings.Compare(a.Grain, b.Grain) })
	return found, g.undivided(len(reads))
}
