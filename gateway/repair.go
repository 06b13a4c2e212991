package gateway

import (
	"context"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/gateway/answer"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// repair is RepairService.Repair.
func (g *Gateway) repair(
	ctx context.Context, req *granaryv1.RepairRequest, call shardCall[granaryv1.RepairRequest, granaryv1.RepairResponse],
) (*granaryv1.RepairResponse, error) {
	if _, _, refusal := g.intake.Grain("grain", req.GetGrain()); refusal != nil {
		return nil, refusal
	}
	if _, known := granaryv1.RepairMode_name[int32(req.GetMode())]; !known {
		return nil, answer.Invalid(answer.InvalidMode, "mode",
			"%d is not a repair mode; use REPAIR_MODE_REPLAY or REPAIR_MODE_RESET", req.GetMode())
	}
	return call.onGrain(ctx, req.GetGrain())
}

func repairIn(w actors.Writer, req *granaryv1.RepairRequest) (*granaryv1.RepairResponse, error) {
	kind, key, _ := strings.Cut(req.GetGrain(), "/")
	r := &actors.Repair{Reset: req.GetMode() == granaryv1.RepairMode_REPAIR_MODE_RESET, DryRun: req.GetDryRun()}
	result := w.Repair(kind, key, r)
	switch result.Outcome {
	case actors.Folded:
		return &granaryv1.RepairResponse{Seq: result.Seq, Position: answer.Position(result.Position),
			BaseSeq: r.Base, Replayed: r.Replayed, Skipped: r.Skipped}, nil
	case actors.NotOpen:
		return nil, &answer.Refusal{Code: codes.FailedPrecondition, Reason: answer.NotSuspended, Message: result.Reason}
	case actors.Unrunnable:
		return nil, &answer.Refusal{Code: codes.FailedPrecondition, Reason: answer.UpgradePending, Message: result.Reason}
	}
	return nil, answer.Outcome(result.Outcome, result.Reason)
}

// listSuspended is RepairService.ListSuspended.
func (g *Gateway) listSuspended(
	ctx context.Context, req *granaryv1.ListSuspendedRequest, call shardCall[granaryv1.ListSuspendedRequest, granaryv1.ListSuspendedResponse],
) (*granaryv1.ListSuspendedResponse, error) {
	if req.GetKind() != "" {
		if _, refusal := g.intake.Kind("kind", req.GetKind()); refusal != nil {
			return nil, refusal
		}
	}
	page, err := suspendedPage(req, new(string))
	if err != nil {
		return nil, err
	}
	out := &granaryv1.ListSuspendedResponse{}
	for part, err := range call.onAll(ctx) {
		// A leader of an older release refuses the read as LOGIC_MISSING, and suspends no grains.
		if err != nil && answer.Of(err).Reason != answer.LogicMissing {
			return nil, err
		}
		out.Grains = append(out.Grains, part.GetGrains()...)
	}
	slices.SortFunc(out.Grains, func(a, b *granaryv1.SuspendedGrain) int { return strings.Compare(a.Grain, b.Grain) })
	if limit := page.limit; len(out.Grains) > limit {
		out.Grains, out.NextPageToken = out.Grains[:limit], page.token([]byte(out.Grains[limit-1].Grain))
	}
	return out, nil
}

// suspendedIn returns one grain more than a page, which shows whether another page follows.
func suspendedIn(s *actors.Shard, req *granaryv1.ListSuspendedRequest) (*granaryv1.ListSuspendedResponse, error) {
	var after string
	page, err := suspendedPage(req, &after)
	if err != nil {
		return nil, err
	}
	out := &granaryv1.ListSuspendedResponse{}
	for _, found := range s.Suspensions(req.GetKind(), after, page.limit+1) {
		out.Grains = append(out.Grains, &granaryv1.SuspendedGrain{Grain: found.Grain, Reason: found.Reason})
	}
	return out, nil
}

func suspendedPage(req *granaryv1.ListSuspendedRequest, after *string) (page, error) {
	// Scopes of GrainService.List start with a kind, so tokens differ.
	return openPage(req, listToken, "\x00"+req.GetKind(), keyCursor(after))
}
