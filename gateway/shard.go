package gateway

import (
	"context"
	"iter"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/cluster/shardcall"
)

// shardHandler is the gateway's part of a shard method: it validates the request and chooses the shards.
type shardHandler[Req, Res any] = func(*Gateway, context.Context, *Req, shardCall[Req, Res]) (*Res, error)

// shardRead declares a method whose function f reads on shard leaders.
func shardRead[Req, Res any](
	route, name string, h shardHandler[Req, Res], f func(*actors.Shard, *Req) (*Res, error),
) method {
	return forwarded(route, name, false, h, shardcall.NewRead(route, shardcall.Status, f))
}

// shardWrite declares a method whose function f writes on a shard leader.
func shardWrite[Req, Res any](
	route, name string, h shardHandler[Req, Res], f func(actors.Writer, *Req) (*Res, error),
) method {
	return forwarded(route, name, true, h, shardcall.NewWrite(route, shardcall.Status, f))
}

func forwarded[Req, Res any](
	route, name string, writes bool, h shardHandler[Req, Res], m shardcall.Method[Req, Res],
) method {
	return unary(route, name, func(g *Gateway, ctx context.Context, req *Req) (*Res, error) {
		return h(g, ctx, req, shardCall[Req, Res]{g, m, req, writes})
	})
}

// shardCall takes the client's request to shard leaders, on this node or another.
type shardCall[Req, Res any] struct {
	g      *Gateway
	method shardcall.Method[Req, Res]
	req    *Req
	writes bool
}

// onGrain runs the method on the shard of a grain.
func (c shardCall[Req, Res]) onGrain(ctx context.Context, grain string) (*Res, error) {
	kind, key, _, err := c.g.named(grain)
	if err != nil {
		return nil, err
	}
	return c.onRef(ctx, grains.Ref{Kind: kind.Name, Key: key})
}

// onRef is onGrain for a name that the handler has resolved.
func (c shardCall[Req, Res]) onRef(ctx context.Context, grain grains.Ref) (*Res, error) {
	if c.writes {
		if !c.g.gate.enter() {
			return nil, answer.Stopping()
		}
		defer c.g.gate.leave()
	}
	return c.method.OnGrain(ctx, c.g.shards, grain, c.req)
}

// onAll runs a read method on every shard.
func (c shardCall[Req, Res]) onAll(ctx context.Context) iter.Seq2[*Res, error] {
	return c.method.OnAll(ctx, c.g.shards, c.g.router.Table(), c.req)
}
