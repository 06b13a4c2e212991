package gateway

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"reflect"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/gateway/api"
)

// chain combines interceptors, the first outermost. It returns nil for none.
func chain(all []grpc.UnaryServerInterceptor) grpc.UnaryServerInterceptor {
	if len(all) == 0 {
		return nil
	}
	first, rest := all[0], chain(all[1:])
	if rest == nil {
		return first
	}
	return func(ctx context.Context, req any, info *grpc.UnaryServerInfo, h grpc.UnaryHandler) (any, error) {
		return first(ctx, req, info, func(ctx context.Context, req any) (any, error) { return rest(ctx, req, info, h) })
	}
}

// callContext gives interceptors the headers and address of an HTTP/1.1 request where gRPC puts them.
func (g *Gateway) callContext(r *http.Request) context.Context {
	if g.interceptor == nil {
		return r.Context()
	}
	return withCallInfo(r)
}

func withCallInfo(r *http.Request) context.Context {
	md := metadata.Pairs(":authority", r.Host)
	for name, values := range r.Header {
		md.Append(name, values...)
	}
	addr, _ := netip.ParseAddrPort(r.RemoteAddr) // stays zero unless the listener is TCP
	from := &peer.Peer{Addr: net.TCPAddrFromAddrPort(addr)}
	if r.TLS != nil {
		from.AuthInfo = credentials.TLSInfo{State: *r.TLS}
	}
	return peer.NewContext(metadata.NewIncomingContext(r.Context(), md), from)
}

// wireStream reads a stream with the gateway's limits and decoders. Interceptors may wrap it.
type wireStream struct {
	grpc.ServerStream
	ctx    context.Context
	wire   wire
	method *endpoint
	last   api.Input // of the last generated message, with its size and refusal
}

type wireStreamKey struct{}

func newWireStream(s grpc.ServerStream, m *endpoint) grpc.ServerStream {
	w := &wireStream{ServerStream: s, wire: wireOf(s.Context()), method: m, last: m.NewInput()}
	w.ctx = context.WithValue(s.Context(), wireStreamKey{}, w)
	return w
}

func (s *wireStream) Context() context.Context { return s.ctx }

// RecvMsg takes an input from a handler, or a generated message from an interceptor.
func (s *wireStream) RecvMsg(m any) error {
	switch in, ok := m.(api.Input); {
	case !ok:
		s.last = s.method.NewInput() // not reused: the interceptor may keep the message
		err := s.RecvMsg(s.last)
		if err == nil {
			s.last.ToProto(m.(proto.Message))
		}
		return err
	case !s.method.Bidi:
		return s.method.receiveRequest(s.ctx, in, s.ServerStream.RecvMsg)
	case s.wire == nil:
		return s.ServerStream.RecvMsg(m)
	default:
		return s.method.receive(s.ctx, s.wire, in)
	}
}

// forHandler returns a stream whose RecvMsg takes an input.
func forHandler(s grpc.ServerStream) grpc.ServerStream {
	if _, unwrapped := s.(*wireStream); unwrapped {
		return s
	}
	return interceptedStream{s, s.Context().Value(wireStreamKey{}).(*wireStream)}
}

// interceptedStream passes each request through the interceptors' wrappers as a generated message.
type interceptedStream struct {
	grpc.ServerStream
	inner *wireStream
}

func (s interceptedStream) RecvMsg(m any) error {
	req := s.inner.method.NewMessage()
	if err := s.ServerStream.RecvMsg(req); err != nil {
		return err
	}
	reflect.ValueOf(m).Elem().Set(reflect.ValueOf(s.inner.last).Elem()) // the row knows the type
	m.(api.Input).FromProto(req)
	return nil
}
