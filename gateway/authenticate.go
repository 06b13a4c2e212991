package gateway

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/gateway/api/app"
	"github.com/granary-dev/granary/internal/auth"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// AuthOptions configure authentication, which is on whenever [Options.TLS] is set.
type AuthOptions = auth.Options

// recheckEvery is how often the credential of an open stream is checked against the cache.
const recheckEvery = 250 * time.Millisecond

// Access rules of the gateway's own methods and routes.
var (
	probes = api.Access{Open: true}
	// The console's files hold no data, and a browser needs them to sign in.
	staticFiles = api.Access{Open: true}
	// The OIDC provider checks the code or refresh token of a caller that has no credential yet.
	signingIn = api.Access{Open: true}
	// A throttled client must still open its streams, whose batches are metered.
	streamEvents = api.Access{Action: auth.Publish, PerEvent: true, Unmetered: true}
	streamToApps = api.Access{Action: auth.Label, PerEvent: true, Unmetered: true}
	carriesCalls = api.Access{Action: auth.Discover, PerEvent: true, Unmetered: true, PerCall: true}

	publishEvents = api.Access{Action: auth.Publish, PerEvent: true}
	publishTopic  = api.Access{Action: auth.Publish, Target: func(req any) api.Target {
		return api.Target{Stream: req.(*pb.PublishRequest).GetTopic()}
	}}
	readSource = api.Access{Action: auth.Read, Target: func(req any) api.Target {
		r := req.(*granaryv1.SubscribeRequest)
		if r.GetStream() != "" {
			return api.Target{Stream: r.GetStream(), Prefix: r.GetKeyPrefix()}
		}
		return api.Target{Kind: r.GetKind(), Prefix: r.GetKeyPrefix()}
	}}
)

// libraryMethods are the gRPC methods that are not rows of a service.
var libraryMethods = map[string]api.Access{
	healthpb.Health_Check_FullMethodName: probes,
	healthpb.Health_List_FullMethodName:  probes,
	healthpb.Health_Watch_FullMethodName: probes,

	"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo":      api.AnyRole,
	"/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo": api.AnyRole,
}

// admit authenticates and meters a call before its request is read, and adds the caller to the context.
func (g *Gateway) admit(
	ctx context.Context, route string, a api.Access, c auth.Call, authorization []string, conn *tls.ConnectionState,
) (_ context.Context, err error) {
	if a.Open {
		return ctx, nil
	}
	if g.endpoints[route] != nil || a.PerEvent { // keys are unknown until the node has started
		if err := g.awaitNode(ctx); err != nil {
			return ctx, err
		}
	}
	c.Principal, err = g.guard.Authenticate(ctx, authorization, conn, a.Fallback)
	if errors.Is(err, auth.ErrMissing) && g.opts.AllowPlaintext && !a.Identified {
		g.guard.Anonymous.Inc()
		c.Principal, err = auth.Anonymous, nil
	}
	switch {
	case err != nil:
		return ctx, g.guard.Deny(c, api.BadCredential(err))
	case !a.MayStart(c.Principal.Roles):
		return ctx, g.guard.Deny(c, api.LacksRole(c, auth.Role{Action: a.Action}))
	case !a.Unmetered:
		if err := g.meter(c); err != nil {
			return ctx, err
		}
	}
	return api.WithCaller(ctx, c), nil
}

// meter counts a call against its principal's rate limit.
func (g *Gateway) meter(c auth.Call) error {
	wait := g.guard.Admit(c.Principal)
	if wait <= 0 {
		return nil
	}
	return g.guard.Deny(c, &answer.Refusal{
		Code: codes.ResourceExhausted, Reason: answer.RateLimited, RetryAfter: wait + time.Millisecond,
		Message: fmt.Sprintf("%s exceeded its rate limit of %d per second", c.Principal, g.guard.RateLimit(c.Principal)),
	})
}

func (g *Gateway) admitGRPC(ctx context.Context, path string, a api.Access) (context.Context, error) {
	if g.guard == nil {
		return ctx, nil
	}
	from, _ := peer.FromContext(ctx)
	info, _ := from.AuthInfo.(credentials.TLSInfo)
	c := auth.Call{Method: path, Remote: from.Addr.String()}
	return g.admit(ctx, path, a, c, metadata.ValueFromIncomingContext(ctx, "authorization"), &info.State)
}

// guardUnary protects the unary methods that are not rows of a service.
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
		a = api.AnyRole // to be told that the method is unknown
	}
	if g.guard == nil || a.Open {
		return h(srv, s)
	}
	ctx, err := g.admitGRPC(s.Context(), info.FullMethod, a)
	if err != nil {
		return err
	}
	if a.PerCall {
		return h(srv, s)
	}
	// Only returning to gRPC interrupts a handler that is blocked in Send or Recv.
	done := make(chan error, 1)
	g.life.Go(func() { done <- h(srv, admittedStream{s, ctx}) })
	for tick := time.Tick(recheckEvery); ; {
		select {
		case err := <-done:
			return err
		case <-tick:
			if err := g.guard.Recheck(ctx, a.Fallback); err != nil {
				return err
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
func (g *Gateway) declaredAccess() map[string]api.Access {
	all := map[string]api.Access{}
	for service, info := range g.grpc.GetServiceInfo() {
		for _, m := range info.Methods {
			path := "/" + service + "/" + m.Name
			if all[path] = libraryMethods[path]; g.endpoints[path] != nil {
				all[path] = g.endpoints[path].Access
			}
		}
	}
	return all
}

// routes is the HTTP mux with the access of each pattern.
type routes struct {
	g       *Gateway
	mux     http.ServeMux
	access  map[string]api.Access
	origins *originPolicy
}

func (rs *routes) handle(pattern string, a api.Access, h http.Handler) {
	rs.access[pattern] = a
	rs.mux.Handle(pattern, h)
}

func (rs *routes) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	forbidEmbedding(w.Header())
	app.EscapeKey(r.URL)
	_, pattern := rs.mux.Handler(r)
	a, c := rs.access[pattern], callOf(r)
	if refusal := rs.origins.check(r); refusal != nil && !a.Open {
		refuse(w, refusal)
		return
	}
	r, cancel, refusal := withDeadline(r)
	if refusal != nil {
		refuse(w, refusal)
		return
	}
	defer cancel()
	if rs.g.guard == nil || a.Signed {
		rs.mux.ServeHTTP(w, r)
		return
	}
	ctx := auth.WithUserinfoToken(r.Context(), r.Header.Get(auth.UserinfoHeader))
	ctx, err := rs.g.admit(ctx, pattern, a, c, r.Header.Values("Authorization"), r.TLS)
	if err != nil {
		if answer.Of(err).Code == codes.Unauthenticated {
			w.Header().Set("WWW-Authenticate", `Bearer realm="granary"`)
		}
		refuse(w, answer.Of(err))
		return
	}
	if a.Action == auth.Admin && rs.g.endpoints[pattern] == nil { // methods are audited with their outcome
		rs.g.guard.Audit.Action(api.CallerOf(ctx), false, "ADMITTED", "")
	}
	rs.mux.ServeHTTP(w, r.WithContext(ctx))
}
