package grain

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/apps/revise/erase"
	"github.com/granary-dev/granary/apps/serve/reviews"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/system/review"
	"github.com/granary-dev/granary/internal/auth"
	"github.com/granary-dev/granary/messaging/broker"
	"github.com/granary-dev/granary/persistence/retention"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

var adminPolicy = api.Access{Action: auth.Admin, Target: policyTarget}

// Retention serves RetentionService.
type Retention struct {
	Guard   *api.Guard
	Intake  *intake.Intake
	Shards  shardcall.Caller
	Kinds   *Kinds
	Broker  *broker.Broker
	Erase   *erase.Service
	Reviews reviews.Service
	Ask     api.AskHidden
	Now     func() time.Time
}

// Methods implements [api.Service].
func (s *Retention) Methods() []api.Method {
	return []api.Method{
		api.Unary(v1.RetentionService_SetPolicy_FullMethodName, "SetRetention", s.setPolicy).Needs(adminPolicy),
		api.Unary(v1.RetentionService_ListPolicies_FullMethodName, "ListRetention", s.listPolicies).Needs(api.AnyRole),
		api.Unary(v1.RetentionService_ResumeRetention_FullMethodName, "ResumeRetention", s.resumeRetention).
			Needs(api.AdminCluster),
		api.Unary(v1.RetentionService_DeleteGrain_FullMethodName, "DeleteGrain", s.deleteGrain).
			Needs(api.AdminGrain).HoldsShutdown(),
	}
}

// setPolicy is RetentionService.SetPolicy.
func (s *Retention) setPolicy(ctx context.Context, req *v1.SetPolicyRequest) (*v1.SetPolicyResponse, error) {
	p := req.GetPolicy()
	if err := retention.Validate(p); err != nil {
		return nil, answer.Invalid(answer.InvalidPolicy, "policy", "%v", err)
	}
	if p.GetExpireBefore().AsTime().After(s.Now()) {
		return nil, answer.Invalid(answer.InvalidPolicy, "policy.expire_before", "must not be in the future")
	}
	if p.GetApp() != "" {
		return s.setAppPolicy(ctx, p)
	}
	// A policy can be removed even after its kind or stream was.
	refusal := s.checkPolicyTarget(p)
	if refusal != nil && !retention.Forever(p) {
		return nil, refusal
	}
	previous, err := s.storePolicy(ctx, p)
	if err == nil && refusal != nil && retention.Forever(previous) {
		return nil, refusal
	}
	return &v1.SetPolicyResponse{Previous: previous}, err
}

func (s *Retention) checkPolicyTarget(p *retention.Policy) *answer.Refusal {
	if p.GetStream() != "" {
		return s.Kinds.CheckStream(p.GetStream())
	} else if name := p.GetKind(); name == app.CaseKind || name == review.KindName {
		if _, ok := s.Erase.Grains.Catalog.Kind(name); ok {
			return nil // it is hidden, but holds copies of users' events
		}
	}
	kind, refusal := s.Intake.Kind("policy.kind", p.GetKind())
	if refusal == nil && kind.Reserved() && p.GetIdleTtl() != nil {
		if refusal = reservedKind("policy.idle_ttl", kind.Name); app.HoldsUserData(kind.Name) {
			return answer.InvalidCode(refusal.Code, refusal.Reason, "policy.idle_ttl",
				"does not apply to %s; set a ttl in the app file", kind.Name)
		}
	}
	return refusal
}

func reservedKind(field, kind string) *answer.Refusal {
	return answer.InvalidCode(codes.FailedPrecondition, answer.ReservedKind, field,
		"grains of %s cannot be deleted: Granary manages this kind itself", kind)
}

// storePolicy journals a policy and returns the one that it replaced.
func (s *Retention) storePolicy(ctx context.Context, p *retention.Policy) (*retention.Policy, error) {
	if retention.LimitsAge(p) {
		if err := s.Broker.StartClock(ctx); err != nil {
			return nil, err
		}
	}
	defer s.Broker.ForgetLimits()
	previous := &retention.Policy{}
	return previous, s.Ask(ctx, retention.Grain, p, previous)
}

// listPolicies is RetentionService.ListPolicies.
func (s *Retention) listPolicies(ctx context.Context, _ *v1.ListPoliciesRequest) (*v1.ListPoliciesResponse, error) {
	limits, err := s.Broker.Limits(ctx)
	if err != nil {
		return nil, err
	}
	res := &v1.ListPoliciesResponse{Policies: limits.Policies, Pause: limits.Pause()}
	s.hideOtherApps(ctx, res)
	return res, nil
}

// resumeRetention is RetentionService.ResumeRetention.
func (s *Retention) resumeRetention(
	ctx context.Context, _ *v1.ResumeRetentionRequest,
) (*v1.ResumeRetentionResponse, error) {
	ended, err := s.Broker.ResumeRetention(ctx)
	return &v1.ResumeRetentionResponse{Ended: ended}, err
}

func policyTarget(req any) api.Target {
	p := req.(*v1.SetPolicyRequest).GetPolicy()
	if p.GetApp() != "" {
		return api.Target{App: p.GetApp()}
	}
	return api.Target{Kind: p.GetKind()}
}

// deleteGrain is RetentionService.DeleteGrain. It also reaches the grains of kinds that this binary no longer has.
func (s *Retention) deleteGrain(ctx context.Context, req *v1.DeleteGrainRequest) (*v1.DeleteGrainResponse, error) {
	ref, err := anyGrain(s.Intake, req.GetGrain())
	if err != nil {
		return nil, err
	}
	kind, unknown := s.Intake.Kind("grain", ref.Kind)
	if unknown == nil && kind.Name == app.EntityKind {
		return s.Erase.DeleteGrain(ctx, ref.Key)
	} else if unknown == nil && kind.Name == app.ActorKind {
		return s.Erase.Actors.DeleteGrain(ctx, ref.Key)
	} else if unknown == nil && kind.Reserved() {
		return nil, reservedKind("grain", kind.Name)
	}
	if err := s.Erase.MarkDeletion(ctx, ref); err != nil {
		return nil, err
	}
	if unknown == nil && kind.Name == reviews.Accounts {
		return s.Reviews.DeleteAccount(ctx, ref.Key)
	}
	res, err := s.Shards.DeleteGrain(ctx, ref)
	if err == nil && unknown != nil && res.GetRecords() == 0 {
		return nil, unknown
	}
	return res, err
}
