package gateway

import (
	"context"
	"iter"

	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/gateway/answer"
)

// shardHandler is the gateway's part of a shard method: it validates the request and chooses the shards.
type shardHandler[Req, Res any] = func(*Gateway, context.Context, *Req, shardCall[Res]) (*Res, error)

// shardRead declares a method whose function f reads on shard leaders; see [actors.RegisterRead].
func shardRead[Req, Res any](
	route, name string, h shardHandler[Req, Res], f func(*actors.Shard, *Req) (*Res, error),
) method {
	actors.RegisterRead(route, encoded(f))
	return forwarded(route, name, false, h)
}

// shardWrite declares a method whose function f writes on a shard leader; see [actors.RegisterWrite].
func shardWrite[Req, Res any](
	route, name string, h shardHandler[Req, Res], f func(actors.Writer, *Req) (*Res, error),
) method {
	actors.RegisterWrite(route, encoded(f))
	return forwarded(route, name, true, h)
}

func forwarded[Req, Res any](route, name string, writes bool, h shardHandler[Req, Res]) method {
	return unary(route, name, func(g *Gateway, ctx context.Context, req *Req) (*Res, error) {
		data, err := any(req).(interface{ MarshalVT() ([]byte, error) }).MarshalVT()
		if err != nil {
			return nil, malformed(err)
		}
		return h(g, ctx, req, shardCall[Res]{g, actors.Call{Method: route, Request: data}, writes})
	})
}

// shardCall takes the client's request to shard leaders, on this node or another.
type shardCall[Res any] struct {
	g      *Gateway
	call   actors.Call
	writes bool
}

// onGrain runs the method on the shard of a grain.
func (c shardCall[Res]) onGrain(ctx context.Context, grain string) (*Res, error) {
	kind, key, shard, err := c.g.named(grain)
	if err != nil {
		return nil, err
	}
	return c.onShard(ctx, shard, kind.Name, key)
}

// onShard is onGrain for a name that the handler has resolved.
func (c shardCall[Res]) onShard(ctx context.Context, shard uint64, kind, key string) (_ *Res, err error) {
	if c.call.Kind, c.call.Key = kind, key; c.writes {
		err = c.g.awaitSettle(ctx, shard, &actors.Settle{Call: &c.call})
	} else {
		err = c.g.read(ctx, shard, &actors.Read{Call: &c.call})
	}
	if err != nil {
		return nil, err
	}
	return decodeResponse[Res](c.call.Response)
}

// onAll runs a read method on every shard. It ends with an error if a shard was split meanwhile.
func (c shardCall[Res]) onAll(ctx context.Context) iter.Seq2[*Res, error] {
	return func(yield func(*Res, error) bool) {
		n := c.g.router.Table().Len()
		for r, err := range c.g.scatter(ctx, n, func(uint64) *actors.Read { return &actors.Read{Call: new(c.call)} }) {
			var res *Res
			if err == nil {
				res, err = decodeResponse[Res](r.Call.Response)
			}
			if !yield(res, err) {
				return
			}
		}
		if err := c.g.undivided(n); err != nil {
			yield(nil, err)
		}
	}
}

// encoded adapts f to the peer format. The result is a google.rpc.Status; if OK, its only detail is the response.
func encoded[On, Req, Res any](f func(On, *Req) (*Res, error)) func(On, []byte) []byte {
	run := func(on On, data []byte) (*anypb.Any, error) {
		req := new(Req)
		if err := proto.Unmarshal(data, asMessage(req)); err != nil {
			return nil, malformed(err)
		}
		res, err := f(on, req)
		if err != nil {
			return nil, err
		}
		return anypb.New(asMessage(res))
	}
	return func(on On, data []byte) []byte {
		res, err := run(on, data)
		s := &spb.Status{Details: []*anypb.Any{res}}
		if err != nil {
			s = answer.Of(err).Proto()
		}
		data, _ = proto.Marshal(s) // its strings are valid UTF-8
		return data
	}
}

func decodeResponse[Res any](data []byte) (*Res, error) {
	s, res := &spb.Status{}, new(Res)
	switch err := proto.Unmarshal(data, s); {
	case err != nil || len(s.GetDetails()) == 0:
		return nil, answer.Outcome(actors.Unavailable, "cannot decode the response of the shard leader")
	case s.GetCode() != 0:
		return nil, answer.FromStatus(status.ErrorProto(s))
	}
	return res, s.GetDetails()[0].UnmarshalTo(asMessage(res))
}
