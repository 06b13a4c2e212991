package gateway

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/gateway/intake"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/auth"
	"github.com/granary-dev/granary/internal/kinds/importlog"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

func lacksRole(c auth.Call, need auth.Role) *answer.Refusal {
	r := &answer.Refusal{Code: codes.PermissionDenied, Reason: answer.PermissionDenied}
	switch role := answer.Text(need.String(), 160); {
	case len(c.Principal.Roles) == 0:
		r.Message = c.Principal.String() + " has no roles"
	case need.Action == 0:
		r.Message = "no role permits this call"
	default:
		r.Message, r.Metadata = c.Principal.String()+" lacks the role "+role, []string{"role", role}
	}
	return r
}

// importedKind returns the kind whose import a target records. Its publishers may read and write that record.
func importedKind(t target) (string, bool) {
	if t.kind != importlog.Kind.Name {
		return "", false
	}
	kind, _, ok := strings.Cut(t.prefix, ":")
	return kind, ok
}

// mayRead also lets the readers of a kind read the reserved helper kinds that it requires.
func (g *Gateway) mayRead(roles auth.Roles, t target) bool {
	if roles.Allow(auth.Role{Action: auth.Read, Kind: t.kind, Stream: t.stream}) {
		return true
	}
	if kind, ok := importedKind(t); ok {
		return roles.Allow(auth.Role{Action: auth.Publish, Kind: kind})
	}
	isTarget := func(helper *grains.Definition) bool { return helper.Reserved() && helper.Name == t.kind }
	return slices.ContainsFunc(g.opts.Catalog.Kinds(), func(k *grains.Definition) bool {
		return slices.ContainsFunc(k.Requires(), isTarget) && roles.Allow(auth.Role{Action: auth.Read, Kind: k.Name})
	})
}

// visible reports whether the caller may read the target, without auditing a denial.
func (g *Gateway) visible(ctx context.Context, t target) bool {
	return !hiddenKind(t.kind) && (g.guard == nil || g.mayRead(callerOf(ctx).Principal.Roles, t))
}

// authorize checks that the caller may act on a target.
func (g *Gateway) authorize(ctx context.Context, action auth.Action, t target) error {
	if g.guard == nil {
		return nil
	}
	c, need := callerOf(ctx), auth.Role{Action: action, Kind: t.kind, Stream: t.stream}
	if c.Principal.Roles.Allow(need) || action == auth.Read && g.mayRead(c.Principal.Roles, t) {
		return nil
	}
	if kind, ok := importedKind(t); ok && action == auth.Read {
		need = auth.Role{Action: auth.Publish, Kind: kind}
	}
	return g.guard.deny(c, lacksRole(c, need))
}

// authorize checks a request as the handler gets it, after any interceptor.
func (e *endpoint) authorize(ctx context.Context, in any) error {
	switch {
	case e.g.guard == nil && e.access.identified:
		return authDisabled("this node has no certificates; start it with --certs-dir")
	case e.g.guard == nil || e.access.open:
		return nil
	}
	// Admission saw only the headers, and the client decides how much later the request arrives.
	c := callerOf(ctx)
	if err := e.g.guard.Check(c.Principal, e.access.fallback); err != nil {
		return e.g.guard.deny(c, badCredential(err))
	}
	if e.access.target == nil {
		return nil
	}
	return e.g.authorize(ctx, e.access.action, e.access.target(in.(decoded).message()))
}

// audit records the outcome of an admin method.
func (e *endpoint) audit(ctx context.Context, in, res any, err error) {
	if e.g.guard == nil || e.access.action != auth.Admin {
		return
	}
	outcome, detail := "OK", fmt.Sprint(in.(decoded).message())
	if err != nil {
		outcome = answer.Of(err).Reason
	} else if created, ok := res.(*v1.CreateKeyResponse); ok {
		detail = fmt.Sprintf("id:%q %s", created.GetKey().GetId(), detail)
	}
	e.g.guard.audit.Action(callerOf(ctx), e.access.target != nil || e.access.perEvent, outcome, detail)
}

func adminOnly(kind *grains.Definition, e *grains.EventType) bool {
	return e.AdminOnly() || kind.Reserved() && kind.Name != importlog.Kind.Name
}

func roleFor(e *actors.Event) auth.Role {
	if !e.Type.AdminOnly() && !e.Kind.Reserved() {
		return auth.Role{Action: auth.Publish, Kind: e.Kind.Name}
	}
	if kind, ok := importedKind(target{kind: e.Kind.Name, prefix: e.Key}); ok {
		return auth.Role{Action: auth.Publish, Kind: kind}
	}
	return auth.Role{Action: auth.Admin, Kind: e.Kind.Name}
}

// take is the only way for a client's events into a group. It authorizes the resolved types, so aliases and external
// names make no difference. One forbidden event refuses the whole batch.
func (g *Gateway) take(ctx context.Context, req *intake.Request, group *intake.Group) *answer.Refusal {
	if r := g.intake.Take(req, g.opts.Now(), group); r != nil || g.guard == nil {
		return r
	}
	c := callerOf(ctx)
	var privileged []string
	for _, p := range group.Parts {
		for i := range p.Batch.Events {
			e := &p.Batch.Events[i]
			need := roleFor(e)
			if !c.Principal.Roles.Allow(need) {
				r := lacksRole(c, need)
				r.Message += ", which " + e.Type.Name + " needs"
				return g.guard.deny(c, r)
			}
			if need.Action == auth.Admin {
				privileged = append(privileged, e.Type.Name+" to "+e.Kind.Name+"/"+e.Key)
			}
		}
	}
	for _, event := range privileged {
		g.guard.audit.Action(c, true, "ADMITTED", event)
	}
	return nil
}

// charge counts events against the caller's rate limit, and returns the time until it is within the limit again.
func (g *Gateway) charge(ctx context.Context, events int) time.Duration {
	if g.guard == nil {
		return 0
	}
	return g.guard.Charge(callerOf(ctx).Principal, events)
}

// throttle delays a batch of a stream until the rate limit allows it. It returns false if the stream has ended.
func (g *Gateway) throttle(ctx context.Context, events int) bool {
	if wait := g.charge(ctx, events); wait > 0 {
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return false
		}
	}
	return true
}

func (g *Gateway) producerNamespace(ctx context.Context) string {
	if g.guard == nil {
		return ""
	}
	return callerOf(ctx).Principal.Namespace()
}
