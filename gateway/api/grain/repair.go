package grain

import (
	"context"
	"strings"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/grains"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

var (
	repairMethod    = shardcall.NewWrite(v1.RepairService_Repair_FullMethodName, shardcall.Status, repairIn)
	suspendedMethod = shardcall.NewRead(v1.RepairService_ListSuspended_FullMethodName, shardcall.Status, suspendedIn)
)

// repair is RepairService.Repair.
func (s *Service) repair(ctx context.Context, req *v1.RepairRequest) (*v1.RepairResponse, error) {
	kind, key, refusal := s.Intake.Grain("grain", req.GetGrain())
	if refusal != nil {
		return nil, refusal
	}
	if _, known := v1.RepairMode_name[int32(req.GetMode())]; !known {
		return nil, answer.Invalid(answer.InvalidMode, "mode",
			"%d is not a repair mode; use REPAIR_MODE_REPLAY or REPAIR_MODE_RESET", req.GetMode())
	}
	return repairMethod.OnGrain(ctx, s.Shards, grains.Ref{Kind: kind.Name, Key: key}, req)
}

func repairIn(w actors.Writer, req *v1.RepairRequest) (*v1.RepairResponse, error) {
	kind, key, _ := strings.Cut(req.GetGrain(), "/")
	r := &actors.Repair{Reset: req.GetMode() == v1.RepairMode_REPAIR_MODE_RESET, DryRun: req.GetDryRun()}
	result := w.Repair(kind, key, r)
	switch result.Outcome {
	case actors.Folded:
		return &v1.RepairResponse{Seq: result.Seq, Position: answer.Position(result.Position),
			BaseSeq: r.Base, Replayed: r.Replayed, Skipped: r.Skipped}, nil
	case actors.NotOpen:
		return nil, &answer.Refusal{Code: codes.FailedPrecondition, Reason: answer.NotSuspended, Message: result.Reason}
	case actors.Unrunnable:
		return nil, &answer.Refusal{Code: codes.FailedPrecondition, Reason: answer.UpgradePending, Message: result.Reason}
	}
	return nil, answer.Outcome(result.Outcome, result.Reason)
}

// listSuspended is RepairService.ListSuspended.
func (s *Service) listSuspended(
	ctx context.Context, req *v1.ListSuspendedRequest,
) (*v1.ListSuspendedResponse, error) {
	if req.GetKind() != "" {
		if _, refusal := s.Intake.Kind("kind", req.GetKind()); refusal != nil {
			return nil, refusal
		}
	}
	page, err := suspendedPage(req, new(string))
	if err != nil {
		return nil, err
	}
	parts := suspendedMethod.OnAll(ctx, s.Shards, s.Shards.Table(), req)
	found, more, err := api.Merge(parts, page.Limit,
		func(r *v1.ListSuspendedResponse) ([]*v1.SuspendedGrain, bool) { return r.Grains, false },
		func(a, b **v1.SuspendedGrain) int { return strings.Compare((*a).Grain, (*b).Grain) })
	out := &v1.ListSuspendedResponse{Grains: found}
	if more {
		out.NextPageToken = page.Token([]byte(found[len(found)-1].Grain))
	}
	return out, err
}

// suspendedIn returns one grain more than a page, which shows whether another page follows.
func suspendedIn(s *actors.Shard, req *v1.ListSuspendedRequest) (*v1.ListSuspendedResponse, error) {
	var after string
	page, err := suspendedPage(req, &after)
	if err != nil {
		return nil, err
	}
	out := &v1.ListSuspendedResponse{}
	for _, found := range s.Suspensions(req.GetKind(), after, page.Limit+1) {
		out.Grains = append(out.Grains, &v1.SuspendedGrain{Grain: found.Grain, Reason: found.Reason})
	}
	return out, nil
}

func suspendedPage(req *v1.ListSuspendedRequest, after *string) (api.Page, error) {
	// Scopes of GrainService.List start with a kind, so tokens differ.
	return api.OpenPage(req, api.ListToken, "\x00"+req.GetKind(), api.KeyCursor(after))
}
