package gateway

import (
	"context"
	"fmt"
	"runtime/debug"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/internal/auth"
)

// serve is the middleware chain of every call, on every protocol. next runs the interceptors and the handler, unless
// the request was unreadable or not admitted. Every error comes out as an [answer.Refusal].
func (e *endpoint) serve(ctx context.Context, unreadable error, next func() error) (err error) {
	start := time.Now()
	defer func() {
		if p := recover(); p != nil {
			e.g.log.Error("bug: RPC handler panicked", "method", e.Name, "panic", p, "stack", string(debug.Stack()))
			err = bug()
		}
		code, retryAfter := codes.OK, time.Duration(0)
		if err != nil {
			r := answer.FromStatus(err)
			code, retryAfter, err = r.Code, r.RetryAfter, r
		}
		if e.Stream == nil { // streams have their own metrics, and clients resume them without a retry policy
			pushBack(ctx, code, retryAfter)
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
func (e *endpoint) serveUnary(ctx context.Context, in api.Input, unreadable error) (res any, err error) {
	err = e.serve(ctx, unreadable, func() (err error) {
		if e.g.interceptor == nil {
			res, err = e.handle(ctx, in)
			return err
		}
		req, info := e.NewMessage(), &grpc.UnaryServerInfo{Server: e.g, FullMethod: e.Path}
		in.ToProto(req)
		res, err = e.g.interceptor(ctx, req, info, func(ctx context.Context, req any) (any, error) {
			if in.FromProto(req.(proto.Message)); in.Refused() != nil {
				return nil, in.Refused()
			}
			return e.handle(ctx, in)
		})
		if err == nil && !e.IsResponse(res) {
			e.g.log.Error("an interceptor returned a response of the wrong type", "method", e.Name,
				"type", fmt.Sprintf("%T", res))
			return bug()
		}
		return err
	})
	return res, err
}

// handle runs a unary handler, so that interceptors see the status that the client will get.
func (e *endpoint) handle(ctx context.Context, in api.Input) (res any, err error) {
	if err := e.authorize(ctx, in); err != nil {
		return nil, err
	}
	if e.Urgent {
		start := e.g.publisher.noteCall()
		defer e.g.publisher.noteAnswer(start)
	}
	err = e.gated(func() (err error) { res, err = e.Call(ctx, in); return err })
	if e.audit(ctx, in, res, err); err != nil {
		return nil, answer.Of(err)
	}
	return res, nil
}

// handleStream runs the handler of a stream, whose RecvMsg takes an input.
func (e *endpoint) handleStream(s grpc.ServerStream) error {
	if e.Bidi {
		return e.gated(func() error { return e.Stream(nil, s) })
	}
	in := e.NewInput()
	if err := s.RecvMsg(in); err != nil {
		return err
	}
	return e.respondTo(in, s)
}

// respondTo runs the handler of a stream with one request.
func (e *endpoint) respondTo(in api.Input, s grpc.ServerStream) error {
	if err := e.authorize(s.Context(), in); err != nil {
		return err
	}
	err := e.gated(func() error { return e.Stream(in, s) })
	e.audit(s.Context(), in, nil, err)
	return err
}

// gated holds the shutdown gate around a handler whose row asks for that.
func (e *endpoint) gated(handler func() error) error {
	if e.Gated {
		if !e.g.gate.enter() {
			return answer.Stopping()
		}
		defer e.g.gate.leave()
	}
	return handler()
}

// decoded is an input that holds its generated message.
type decoded interface{ Message() proto.Message }

// authorize checks a request as the handler gets it, after any interceptor.
func (e *endpoint) authorize(ctx context.Context, in api.Input) error {
	switch {
	case e.g.guard == nil && e.Access.Identified:
		return api.AuthDisabled("this node has no certificates; start it with --certs-dir")
	case e.g.guard == nil || e.Access.Open:
		return nil
	}
	// Admission saw only the headers, and the client decides how much later the request arrives.
	if err := e.g.guard.Recheck(ctx, e.Access.Fallback); err != nil || e.Access.Target == nil {
		return err
	}
	return e.g.guard.Authorize(ctx, e.Access.Action, e.Access.Target(in.(decoded).Message()))
}

// audit records the outcome of an admin method, and of any other that has an audit detail.
func (e *endpoint) audit(ctx context.Context, in api.Input, res any, err error) {
	if e.g.guard == nil || e.Access.Action != auth.Admin && e.AuditDetail == nil {
		return
	}
	req := in.(decoded).Message()
	outcome, detail := "OK", ""
	if err != nil {
		outcome = answer.Of(err).Reason
	}
	if e.AuditDetail != nil {
		detail = e.AuditDetail(req, res)
	} else {
		detail = fmt.Sprint(req)
	}
	e.g.guard.Audit.Action(api.CallerOf(ctx), e.Access.Target != nil || e.Access.PerEvent, outcome, detail)
}

// serveStream passes the streams of the API through the chain.
func (g *Gateway) serveStream(srv any, s grpc.ServerStream, info *grpc.StreamServerInfo, h grpc.StreamHandler) error {
	if e := g.endpoints[info.FullMethod]; e != nil {
		return e.serve(s.Context(), nil, func() error { return h(srv, newWireStream(s, e)) })
	}
	if strings.HasPrefix(info.FullMethod, "/"+apiPrefix) { // an unknown method; health and reflection need no node
		if err := g.awaitNode(s.Context()); err != nil {
			return err
		}
	}
	return h(srv, s)
}
