package gateway

import (
	"context"
	"runtime/debug"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/gateway/answer"
)

// serve is the middleware chain of every call, on every protocol. next runs the interceptors and the handler, unless
// the request was unreadable or not admitted. Every error comes out as an [answer.Refusal].
func (e *endpoint) serve(ctx context.Context, unreadable error, next func() error) (err error) {
	start := time.Now()
	defer func() {
		if p := recover(); p != nil {
			e.g.log.Error("bug: RPC handler panicked", "method", e.name, "panic", p, "stack", string(debug.Stack()))
			err = bug()
		}
		code, retryAfter := codes.OK, time.Duration(0)
		if err != nil {
			r := answer.FromStatus(err)
			code, retryAfter, err = r.Code, r.RetryAfter, r
		}
		if !e.streaming { // streams have their own metrics, and clients resume them without a retry policy
			pushBack(ctx, retryAfter)
			e.metrics.observe(code, time.Since(start))
		}
	}()
	if unreadable != nil {
		return unreadable
	}
	if err := e.refuseRetry(ctx); err != nil {
		return err
	}
	if err := e.g.awaitNode(ctx); err != nil {
		return err
	}
	return next()
}

// serveUnary passes a unary call through the chain. Only an interceptor needs the request as a generated message.
func serveUnary[In, Req, Res any, P input[In, Req]](
	ctx context.Context, e *endpoint, intercept grpc.UnaryServerInterceptor, in P, unreadable error, h handler[P, Res],
) (res *Res, err error) {
	err = e.serve(ctx, unreadable, func() (err error) {
		if intercept == nil {
			res, err = handle(ctx, e, in, h)
			return err
		}
		req, info := new(Req), &grpc.UnaryServerInfo{Server: e.g, FullMethod: e.path}
		in.toProto(req)
		out, err := intercept(ctx, req, info, func(ctx context.Context, req any) (any, error) {
			if in.fromProto(req.(*Req)); in.refused() != nil {
				return nil, in.refused()
			}
			return handle(ctx, e, in, h)
		})
		if err == nil {
			res = out.(*Res)
		}
		return err
	})
	return res, err
}

// handle runs a handler, so that interceptors see the status that the client will get.
func handle[In, Res any](ctx context.Context, e *endpoint, in In, h handler[In, Res]) (*Res, error) {
	if err := e.authorize(ctx, in); err != nil {
		return nil, err
	}
	if e.urgent {
		e.g.noteCall()
	}
	res, err := h(e.g, ctx, in)
	e.audit(ctx, in, res, err)
	if err != nil {
		return nil, answer.Of(err)
	}
	return res, nil
}

// serveStream passes the streams of the API through the chain.
func (g *Gateway) serveStream(srv any, s grpc.ServerStream, info *grpc.StreamServerInfo, h grpc.StreamHandler) error {
	if e := g.endpoints[info.FullMethod]; e != nil {
		return e.serve(s.Context(), nil, func() error { return h(srv, e.wrap(s)) })
	}
	if strings.HasPrefix(info.FullMethod, "/"+apiPrefix) { // an unknown method; health and reflection need no node
		if err := g.awaitNode(s.Context()); err != nil {
			return err
		}
	}
	return h(srv, s)
}
