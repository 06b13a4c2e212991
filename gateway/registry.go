package gateway

import (
	"context"
	"slices"
	"sync/atomic"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/auth"
	authv1 "github.com/granary-dev/granary/proto/granary/auth/v1"
)

// registry is the gateway's private access to the grain that stores credentials.
type registry struct {
	hiddenGrain
	last atomic.Pointer[decodedRegistry]
}

type decodedRegistry struct {
	wire  []byte
	state *authv1.Registry
}

// watchRegistry keeps the cache of credentials current until the gateway stops.
func (g *Gateway) watchRegistry(all *grains.Catalog) {
	g.registry = &registry{hiddenGrain: g.hiddenGrain(all, auth.Kind.Name, auth.RegistryKey)}
	ctx, cancel := context.WithCancel(context.Background())
	g.running.Go(func() { g.guard.Run(ctx, g.registry.load) })
	g.running.Go(func() { <-g.stopping; cancel() })
}

// load returns the current state, which the caller must not change.
func (r *registry) load(ctx context.Context) (*authv1.Registry, error) {
	state := &authv1.Registry{}
	wire, err := r.read(ctx)
	if err != nil {
		return nil, err
	}
	if last := r.last.Load(); last != nil && slices.Equal(last.wire, wire) {
		return last.state, nil
	}
	if err := proto.Unmarshal(wire, state); err != nil {
		return nil, err
	}
	r.last.Store(&decodedRegistry{wire, state})
	return state, nil
}

// apply journals an event and refreshes this node's cache.
func (r *registry) apply(ctx context.Context, event, reply proto.Message) error {
	if r.kind == nil {
		return authDisabled(r.missing())
	}
	if err := r.ask(ctx, event, reply); err != nil {
		return err
	}
	r.g.guard.Refresh(ctx)
	return nil
}

func authDisabled(why string) *answer.Refusal {
	return &answer.Refusal{Code: codes.FailedPrecondition, Reason: answer.AuthDisabled,
		Message: "credentials cannot be managed: " + why}
}
