package api

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/system/importlog"
	"github.com/granary-dev/granary/internal/auth"
)

// retryCredentials is the suggested delay while credentials cannot be checked.
const retryCredentials = 100 * time.Millisecond

var credentialReasons = map[error]string{
	auth.ErrMissing: answer.CredentialMissing, auth.ErrInvalid: answer.CredentialInvalid,
	auth.ErrExpired: answer.CredentialExpired, auth.ErrRevoked: answer.CredentialRevoked,
}

// Guard is the access control of a gateway with TLS. Without TLS it is nil; then Recheck, Authorize, AuthorizeEvents,
// MayPublish, MayMonitor and IsAdmin permit everything, and Visible hides only the hidden kinds.
type Guard struct {
	*auth.Authenticator
	Audit *auth.Audit
	// Anonymous counts the calls that were accepted without a credential.
	Anonymous prometheus.Counter
	// Catalog is set once the node has started.
	Catalog *grains.Catalog
}

// NewGuard returns a guard whose cache of credentials is not loaded yet.
func NewGuard(o auth.Options, log *slog.Logger, r prometheus.Registerer) *Guard {
	a, metrics := auth.New(o, log), promauto.With(r)
	g := &Guard{Authenticator: a, Audit: auth.NewAudit(log, r, a.Now)}
	g.Anonymous = metrics.NewCounter(prometheus.CounterOpts{Name: "granary_auth_anonymous_calls_total",
		Help: "Calls accepted without a credential during a migration to TLS."})
	metrics.NewGaugeFunc(prometheus.GaugeOpts{Name: "granary_auth_cache_age_seconds",
		Help: "Time since this node last read the API keys and revocations."},
		func() float64 { return a.CacheAge().Seconds() })
	for _, reason := range credentialReasons {
		g.Audit.Expect(reason)
	}
	for _, reason := range []string{answer.PermissionDenied, answer.RateLimited, answer.AuthUnavailable} {
		g.Audit.Expect(reason)
	}
	return g
}

type callerKey struct{}

// WithCaller records the caller that was admitted.
func WithCaller(ctx context.Context, c auth.Call) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

// CallerOf returns the caller that was admitted. It panics if there is none, which fails the call.
func CallerOf(ctx context.Context) auth.Call { return ctx.Value(callerKey{}).(auth.Call) }

// Deny audits a refusal and returns it.
func (g *Guard) Deny(c auth.Call, r *answer.Refusal) *answer.Refusal {
	g.Audit.Denial(c, r.Reason, r.Message)
	return r
}

// BadCredential converts an error of the authenticator.
func BadCredential(err error) *answer.Refusal {
	for cause, reason := range credentialReasons {
		if errors.Is(err, cause) {
			return &answer.Refusal{Code: codes.Unauthenticated, Reason: reason, Message: err.Error()}
		}
	}
	return &answer.Refusal{
		Code: codes.Unavailable, Reason: answer.AuthUnavailable, Message: err.Error(), RetryAfter: retryCredentials,
	}
}

// Recheck fails if the caller's credential has expired or was revoked since it was admitted.
func (g *Guard) Recheck(ctx context.Context, f auth.Fallback) error {
	if g == nil {
		return nil
	}
	c := CallerOf(ctx)
	if err := g.Check(c.Principal, f); err != nil {
		return g.Deny(c, BadCredential(err))
	}
	return nil
}

// IsAdmin reports whether the caller has the unscoped admin role.
func (g *Guard) IsAdmin(ctx context.Context) bool {
	return g == nil || CallerOf(ctx).Principal.Roles.Allow(auth.Role{Action: auth.Admin})
}

// MayMonitor reports whether the caller may see the status of the whole cluster, which names every app.
func (g *Guard) MayMonitor(ctx context.Context) bool {
	return g == nil || CallerOf(ctx).Principal.Roles.Allow(auth.Role{Action: auth.Monitor})
}

// AuthDisabled refuses a call that manages credentials.
func AuthDisabled(why string) *answer.Refusal {
	return &answer.Refusal{Code: codes.FailedPrecondition, Reason: answer.AuthDisabled,
		Message: "credentials cannot be managed: " + why}
}

// LacksRole refuses a caller that needs a role.
func LacksRole(c auth.Call, need auth.Role) *answer.Refusal {
	r := &answer.Refusal{Code: codes.PermissionDenied, Reason: answer.PermissionDenied}
	switch role := answer.Text(need.String(), 160); {
	case len(c.Principal.Roles) == 0:
		r.Message = strings.TrimSuffix(c.Principal.String()+" has no roles: "+c.Principal.WhyNoRoles, ": ")
	case need.Action == 0:
		r.Message = "no role permits this call"
	default:
		r.Message, r.Metadata = c.Principal.String()+" lacks the role "+role, []string{"role", role}
	}
	return r
}

// importerRole returns the role that may read and write a record of an import: that of publishing to its kind or app.
func importerRole(t Target) (auth.Role, bool) {
	if t.Kind != importlog.Kind.Name {
		return auth.Role{}, false
	}
	scope, _, ok := strings.Cut(t.Prefix, ":")
	if name, isApp := strings.CutPrefix(scope, "app/"); isApp {
		return auth.Role{Action: auth.Publish, App: name}, ok
	}
	return auth.Role{Action: auth.Publish, Kind: scope}, ok
}

// mayRead also lets the readers of a kind read the reserved helper kinds that it requires. A hidden one
// may be shared with apps.
func (g *Guard) mayRead(roles auth.Roles, t Target) bool {
	if t.allowed(roles, auth.Read) {
		return true
	}
	if role, ok := importerRole(t); ok {
		return roles.Allow(role)
	}
	isTarget := func(helper *grains.Definition) bool { return helper.Reserved() && helper.Name == t.Kind }
	return !HiddenKind(t.Kind) && slices.ContainsFunc(g.Catalog.Kinds(), func(k *grains.Definition) bool {
		return slices.ContainsFunc(k.Requires(), isTarget) && roles.Allow(auth.Role{Action: auth.Read, Kind: k.Name})
	})
}

// Visible reports whether the caller may read the target, without auditing a denial.
func (g *Guard) Visible(ctx context.Context, t Target) bool {
	return !HiddenKind(t.Kind) && (g == nil || g.mayRead(CallerOf(ctx).Principal.Roles, t))
}

// MayPublish reports whether the caller may publish to the target, without auditing a denial.
func (g *Guard) MayPublish(ctx context.Context, t Target) bool {
	return g == nil || t.allowed(CallerOf(ctx).Principal.Roles, auth.Publish)
}

// Authorize checks that the caller may act on a target.
func (g *Guard) Authorize(ctx context.Context, action auth.Action, t Target) error {
	if g == nil {
		return nil
	}
	c, need := CallerOf(ctx), t.role(action)
	if t.allowed(c.Principal.Roles, action) || action == auth.Read && g.mayRead(c.Principal.Roles, t) {
		return nil
	}
	if role, ok := importerRole(t); ok && action == auth.Read {
		need = role
	}
	if action == auth.Mark && need.App != "" { // the narrowest role that permits it
		need.Action = auth.Analyst
	}
	return g.Deny(c, LacksRole(c, need))
}

// AdminOnly reports whether publishing an event needs the admin role.
func AdminOnly(kind *grains.Definition, e *grains.EventType) bool {
	return e.AdminOnly() || kind.Reserved() && kind.Name != importlog.Kind.Name
}

func roleFor(e *actors.Event) auth.Role {
	if !e.Type.AdminOnly() && !e.Kind.Reserved() {
		return auth.Role{Action: auth.Publish, Kind: e.Kind.Name}
	}
	if role, ok := importerRole(Target{Kind: e.Kind.Name, Prefix: e.Key}); ok {
		return role
	}
	return auth.Role{Action: auth.Admin, Kind: e.Kind.Name}
}

// AuthorizeEvents authorizes the resolved types, so aliases and external names make no difference. One forbidden event
// refuses the whole batch.
func (g *Guard) AuthorizeEvents(ctx context.Context, group *intake.Group) *answer.Refusal {
	if g == nil {
		return nil
	}
	c := CallerOf(ctx)
	var privileged []string
	for _, p := range group.Parts {
		for i := range p.Batch.Events {
			e := &p.Batch.Events[i]
			need := roleFor(e)
			if !c.Principal.Roles.Allow(need) {
				r := LacksRole(c, need)
				r.Message += ", which " + e.Type.Name + " needs"
				return g.Deny(c, r)
			}
			if need.Action == auth.Admin {
				privileged = append(privileged, e.Type.Name+" to "+e.Kind.Name+"/"+e.Key)
			}
		}
	}
	for _, event := range privileged {
		g.Audit.Action(c, true, "ADMITTED", event)
	}
	return nil
}
