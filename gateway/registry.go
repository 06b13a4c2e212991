package gateway

import (
	"context"
	"slices"
	"sync/atomic"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/gateway/intake"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/auth"
	authv1 "github.com/granary-dev/granary/proto/granary/auth/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

// registry is the gateway's private access to the grain that stores credentials.
type registry struct {
	g      *Gateway
	kind   *grains.Definition // nil if the catalog lacks it
	intake *intake.Intake
	last   atomic.Pointer[decodedRegistry]
}

type decodedRegistry struct {
	wire  []byte
	state *authv1.Registry
}

// publicCatalog omits the registry's kind, so that no handler can expose it, with or without TLS.
func publicCatalog(all *grains.Catalog) *grains.Catalog {
	kinds := slices.DeleteFunc(slices.Clone(all.Kinds()), func(k *grains.Definition) bool {
		return k.Name == auth.Kind.Name
	})
	public, _ := grains.NewCatalog(kinds...) // part of a valid catalog
	return public.WithActive(func(name string) uint32 {
		kind, _ := all.Kind(name)
		return all.ActiveVersion(kind)
	})
}

// watchRegistry keeps the cache of credentials current until the gateway stops.
func (g *Gateway) watchRegistry(all *grains.Catalog) {
	g.registry = &registry{g: g, intake: intake.New(all, g.router.Table)}
	g.registry.kind, _ = all.Kind(auth.Kind.Name)
	ctx, cancel := context.WithCancel(context.Background())
	g.running.Go(func() { g.guard.Run(ctx, g.registry.load) })
	g.running.Go(func() { <-g.stopping; cancel() })
}

// load returns the current state, which the caller must not change.
func (r *registry) load(ctx context.Context) (*authv1.Registry, error) {
	state := &authv1.Registry{}
	if r.kind == nil {
		return state, nil
	}
	get := &actors.Get{Kind: r.kind, Key: auth.RegistryKey}
	if err := r.g.read(ctx, r.g.router.Table().Shard("", r.kind.Name, get.Key), &actors.Read{Get: get}); err != nil {
		return nil, err
	}
	if last := r.last.Load(); last != nil && slices.Equal(last.wire, get.State) {
		return last.state, nil
	}
	if err := proto.Unmarshal(get.State, state); err != nil {
		return nil, err
	}
	r.last.Store(&decodedRegistry{get.State, state})
	return state, nil
}

// apply journals an event and refreshes this node's cache. It bypasses the gateway's budget, so that a client that
// exhausts the budget can still be revoked.
func (r *registry) apply(ctx context.Context, event, reply proto.Message) error {
	if r.kind == nil {
		return authDisabled("this binary lacks the kind " + auth.Kind.Name + "; build it with granary.Main")
	}
	payload, err := proto.Marshal(event)
	if err != nil {
		return err
	}
	group := intake.NewGroup() // never released: the shard may outlive the call
	req := &intake.Request{Events: []*v1.Event{{Grain: r.kind.Name + "/" + auth.RegistryKey,
		Type: string(proto.MessageName(event)), Payload: &v1.Event_Protobuf{Protobuf: payload}}}}
	if refusal := r.intake.Take(req, r.g.opts.Now(), group); refusal != nil {
		return refusal
	}
	if len(group.Refused) > 0 {
		return group.Refused[0].Refusal
	}
	p, done := group.Parts[0], make(chan struct{}, 1)
	p.Batch.Ask, group.OnDone = true, func(*intake.Part) { done <- struct{}{} }
	if err := r.g.router.Publish(ctx, p.Shard, &p.Batch, true); err != nil {
		return answer.Routing(err)
	}
	res, refusal := r.g.askResponse(p, v1.StateFormat_STATE_FORMAT_PROTOBUF, r.g.await(ctx, p, done, defaultWait))
	if refusal != nil {
		return refusal
	}
	r.g.guard.Refresh(ctx)
	return res.GetReply().UnmarshalTo(reply)
}

func authDisabled(why string) *answer.Refusal {
	return &answer.Refusal{Code: codes.FailedPrecondition, Reason: answer.AuthDisabled,
		Message: "credentials cannot be managed: " + why}
}
