package gateway

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/internal/auth"
)

// AuthOptions configure authentication, which is on whenever [Options.TLS] is set.
type AuthOptions = auth.Options

// recheckEvery is how often the credential of an open stream is checked against the cache.
const recheckEvery = 250 * time.Millisecond

var credentialReasons = map[error]string{
	auth.ErrMissing: answer.CredentialMissing, auth.ErrInvalid: answer.CredentialInvalid,
	auth.ErrExpired: answer.CredentialExpired, auth.ErrRevoked: answer.CredentialRevoked,
}

// guard is the access control of a gateway with TLS.
type guard struct {
	*auth.Authenticator
	audit     *auth.Audit
	anonymous prometheus.Counter
}

func newGuard(o Options) *guard {
	if o.TLS == nil {
		return nil
	}
	a, metrics := auth.New(o.Auth, o.Logger), promauto.With(o.Metrics)
	g := &guard{Authenticator: a, audit: auth.NewAudit(o.Logger, o.Metrics, a.Now)}
	g.anonymous = metrics.NewCounter(prometheus.CounterOpts{Name: "granary_auth_anonymous_calls_total",
		Help: "Calls accepted without a credential during a migration to TLS."})
	metrics.NewGaugeFunc(prometheus.GaugeOpts{Name: "granary_auth_cache_age_seconds",
		Help: "Time since this node last read the API keys and revocations."},
		func() float64 { return a.CacheAge().Seconds() })
	for _, reason := range credentialReasons {
		g.audit.Expect(reason)
	}
	for _, reason := range []string{answer.PermissionDenied, answer.RateLimited, answer.AuthUnavailable} {
		g.audit.Expect(reason)
	}
	return g
}

type callerKey struct{}

// callerOf returns the caller that was admitted. It panics if there is none, which fails the call.
func callerOf(ctx context.Context) auth.Call { return ctx.Value(callerKey{}).(auth.Call) }

func (g *guard) deny(c auth.Call, r *answer.Refusal) *answer.Refusal {
	g.audit.Denial(c, r.Reason, r.Message)
	return r
}

func badCredential(err error) *answer.Refusal {
	for cause, reason := range credentialReasons {
		if errors.Is(err, cause) {
			return &answer.Refusal{Code: codes.Unauthenticated, Reason: reason, Message: err.Error()}
		}
	}
	return &answer.Refusal{
		Code: codes.Unavailable, Reason: answer.AuthUnavailable, Message: err.Error(), RetryAfter: retryStarting,
	}
}

// admit authenticates and meters a call before its request is read, and adds the caller to the context.
func (g *Gateway) admit(
	ctx context.Context, a access, c auth.Call, authorization []string, conn *tls.ConnectionState,
) (_ context.Context, err error) {
	if a.open {
		return ctx, nil
	}
	if g.endpoints[c.Method] != nil || a.perEvent { // keys are unknown until the node has started
		if err := g.awaitNode(ctx); err != nil {
			return ctx, err
		}
	}
	c.Principal, err = g.guard.Authenticate(ctx, authorization, conn, a.fallback)
	if errors.Is(err, auth.ErrMissing) && g.opts.AllowPlaintext && !a.identified {
		g.guard.anonymous.Inc()
		c.Principal, err = auth.Anonymous, nil
	}
	switch {
	case err != nil:
		return ctx, g.guard.deny(c, badCredential(err))
	case !a.mayStart(c.Principal.Roles):
		return ctx, g.guard.deny(c, lacksRole(c, auth.Role{Action: a.action}))
	case !a.unmetered:
		if wait := g.guard.Admit(c.Principal); wait > 0 {
			return ctx, g.guard.deny(c, &answer.Refusal{
				Code: codes.ResourceExhausted, Reason: answer.RateLimited, RetryAfter: wait + time.Millisecond,
				Message: fmt.Sprintf("%s exceeded its rate limit of %d per second", c.Principal, g.guard.RateLimit(c.Principal)),
			})
		}
	}
	return context.WithValue(ctx, callerKey{}, c), nil
}

func (g *Gateway) admitGRPC(ctx context.Context, path string, a access) (context.Context, error) {
	if g.guard == nil {
		return ctx, nil
	}
	from, _ := peer.FromContext(ctx)
	info, _ := from.AuthInfo.(credentials.TLSInfo)
	c := auth.Call{Method: path, Remote: from.Addr.String()}
	return g.admit(ctx, a, c, metadata.ValueFromIncomingContext(ctx, "authorization"), &info.State)
}

// guardUnary protects the unary methods that are not in the table of methods.
func (g *Gateway) guardUnary(ctx context.Context, req any, _ *grpc.UnaryServerInfo, h grpc.UnaryHandler) (any, error) {
	path, _ := grpc.Method(ctx)
	ctx, err := g.admitGRPC(ctx, path, g.rpcAccess[path])
	if err != nil {
		return nil, err
	}
	return h(ctx, req)
}

// guardStream admits a stream, and ends it when its credential is no longer valid.
func (g *Gateway) guardStream(srv any, s grpc.ServerStream, info *grpc.StreamServerInfo, h grpc.StreamHandler) error {
	a, registered := g.rpcAccess[info.FullMethod]
	if !registered {
		a = anyRole // to be told that the method is unknown
	}
	if g.guard == nil || a.open {
		return h(srv, s)
	}
	ctx, err := g.admitGRPC(s.Context(), info.FullMethod, a)
	if err != nil {
		return err
	}
	if a.perCall {
		return h(srv, s)
	}
	// Only returning to gRPC interrupts a handler that is blocked in Send or Recv.
	done := make(chan error, 1)
	g.running.Go(func() { done <- h(srv, admittedStream{s, ctx}) })
	for c, tick := callerOf(ctx), time.Tick(recheckEvery); ; {
		select {
		case err := <-done:
			return err
		case <-tick:
			if err := g.guard.Check(c.Principal, a.fallback); err != nil {
				return g.guard.deny(c, badCredential(err))
			}
		}
	}
}

type admittedStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s admittedStream) Context() context.Context { return s.ctx }

// declaredAccess lists every method of the gRPC server. One that nobody declared gets the zero access.
func (g *Gateway) declaredAccess() map[string]access {
	all := map[string]access{}
	for service, info := range g.grpc.GetServiceInfo() {
		for _, m := range info.Methods {
			path := "/" + service + "/" + m.Name
			if all[path] = libraryMethods[path]; g.endpoints[path] != nil {
				all[path] = g.endpoints[path].access
			}
		}
	}
	return all
}

// routes is the HTTP mux with the access of each pattern.
type routes struct {
	g       *Gateway
	mux     http.ServeMux
	access  map[string]access
	origins *originPolicy
}

func (rs *routes) handle(pattern string, a access, h http.Handler) {
	rs.access[pattern] = a
	rs.mux.Handle(pattern, h)
}

func (rs *routes) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	forbidEmbedding(w.Header())
	_, pattern := rs.mux.Handler(r)
	a, c := rs.access[pattern], auth.Call{Method: r.URL.Path, Remote: r.RemoteAddr}
	if refusal := rs.origins.check(r); refusal != nil && !a.open {
		refuse(w, refusal)
		return
	}
	if rs.g.guard == nil {
		rs.mux.ServeHTTP(w, r)
		return
	}
	ctx, err := rs.g.admit(r.Context(), a, c, r.Header.Values("Authorization"), r.TLS)
	if err != nil {
		if answer.Of(err).Code == codes.Unauthenticated {
			w.Header().Set("WWW-Authenticate", `Bearer realm="granary"`)
		}
		refuse(w, answer.Of(err))
		return
	}
	if a.action == auth.Admin && rs.g.endpoints[pattern] == nil { // methods are audited with their outcome
		rs.g.guard.audit.Action(callerOf(ctx), false, "ADMITTED", "")
	}
	rs.mux.ServeHTTP(w, r.WithContext(ctx))
}
