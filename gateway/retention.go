package gateway

import (
	"context"
	"strings"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/internal/storage/retention"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

// setPolicy is RetentionService.SetPolicy.
func (g *Gateway) setPolicy(ctx context.Context, req *v1.SetPolicyRequest) (*v1.SetPolicyResponse, error) {
	p := req.GetPolicy()
	if err := retention.Validate(p); err != nil {
		return nil, answer.Invalid(answer.InvalidPolicy, "policy", "%v", err)
	}
	if p.GetExpireBefore().AsTime().After(g.opts.Now()) {
		return nil, answer.Invalid(answer.InvalidPolicy, "policy.expire_before", "must not be in the future")
	}
	// A policy can be removed even after its kind or stream was.
	refusal := g.checkPolicyTarget(p)
	if refusal != nil && !retention.Forever(p) {
		return nil, refusal
	}
	previous, err := g.storePolicy(ctx, p)
	if err == nil && refusal != nil && retention.Forever(previous) {
		return nil, refusal
	}
	return &v1.SetPolicyResponse{Previous: previous}, err
}

func (g *Gateway) checkPolicyTarget(p *retention.Policy) *answer.Refusal {
	if p.GetStream() != "" {
		return g.outputs.check(p.GetStream())
	}
	kind, refusal := g.intake.Kind("policy.kind", p.GetKind())
	if refusal == nil && kind.Reserved() && p.GetIdleTtl() != nil {
		return reservedKind("policy.idle_ttl", kind.Name)
	}
	return refusal
}

func reservedKind(field, kind string) *answer.Refusal {
	return answer.InvalidCode(codes.FailedPrecondition, answer.ReservedKind, field,
		"grains of %s cannot be deleted: Granary manages this kind itself", kind)
}

// storePolicy journals a policy and returns the one that it replaced.
func (g *Gateway) storePolicy(ctx context.Context, p *retention.Policy) (*retention.Policy, error) {
	if g.policies.kind == nil {
		return nil, answer.Outcome(actors.LogicMissing, g.policies.missing())
	}
	if retention.LimitsAge(p) {
		if err := g.broker.StartClock(ctx); err != nil {
			return nil, err
		}
	}
	defer g.broker.ForgetLimits()
	previous := &retention.Policy{}
	return previous, g.policies.ask(ctx, p, previous)
}

// listPolicies is RetentionService.ListPolicies.
func (g *Gateway) listPolicies(ctx context.Context, _ *v1.ListPoliciesRequest) (*v1.ListPoliciesResponse, error) {
	limits, err := g.broker.Limits(ctx)
	if err != nil {
		return nil, err
	}
	return &v1.ListPoliciesResponse{Policies: limits.Policies, Pause: limits.Pause()}, nil
}

// resumeRetention is RetentionService.ResumeRetention.
func (g *Gateway) resumeRetention(
	ctx context.Context, _ *v1.ResumeRetentionRequest,
) (*v1.ResumeRetentionResponse, error) {
	ended, err := g.broker.ResumeRetention(ctx)
	return &v1.ResumeRetentionResponse{Ended: ended}, err
}

func policyTarget(req any) target {
	return target{kind: req.(*v1.SetPolicyRequest).GetPolicy().GetKind()}
}

// deleteGrain is RetentionService.DeleteGrain. It also reaches the grains of kinds that this binary no longer has.
func (g *Gateway) deleteGrain(
	ctx context.Context, req *v1.DeleteGrainRequest, call shardCall[v1.DeleteGrainRequest, v1.DeleteGrainResponse],
) (*v1.DeleteGrainResponse, error) {
	ref, _, err := g.anyGrain(req.GetGrain())
	if err != nil {
		return nil, err
	}
	kind, unknown := g.intake.Kind("grain", ref.Kind)
	if unknown == nil && kind.Reserved() {
		return nil, reservedKind("grain", kind.Name)
	}
	res, err := call.onRef(ctx, ref)
	if err == nil && unknown != nil && res.GetRecords() == 0 {
		return nil, unknown
	}
	return res, err
}

func deleteIn(w actors.Writer, req *v1.DeleteGrainRequest) (*v1.DeleteGrainResponse, error) {
	kind, key, _ := strings.Cut(req.GetGrain(), "/")
	switch r := w.Delete(kind, key); r.Outcome {
	case actors.Folded:
		return &v1.DeleteGrainResponse{Records: r.Seq - 1, Position: answer.Position(r.Position)}, nil
	case actors.NotFound:
		return &v1.DeleteGrainResponse{}, nil
	case actors.Unrunnable:
		return nil, &answer.Refusal{Code: codes.FailedPrecondition, Reason: answer.UpgradePending, Message: r.Reason}
	default:
		return nil, answer.Outcome(r.Outcome, r.Reason)
	}
}
