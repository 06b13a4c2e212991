package gateway

import (
	"context"
	"net"
	"net/http"
	"net/netip"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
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
type wireStream[In, Req any, P input[In, Req]] struct {
	grpc.ServerStream
	ctx  context.Context
	wire wire
	bidi bool
	last P // the input of the last generated message, with its size and refusal
}

type wireStreamKey struct{}

func newWireStream[In, Req any, P input[In, Req]](s grpc.ServerStream, bidi bool) grpc.ServerStream {
	w := &wireStream[In, Req, P]{ServerStream: s, wire: wireOf(s.Context()), bidi: bidi, last: new(In)}
	w.ctx = context.WithValue(s.Context(), wireStreamKey{}, w)
	return w
}

func (s *wireStream[In, Req, P]) Context() context.Context { return s.ctx }

// RecvMsg takes an input from a handler, or a generated message from an interceptor.
func (s *wireStream[In, Req, P]) RecvMsg(m any) error {
	switch req, generated := m.(*Req); {
	case generated:
		s.last = new(In) // not reused: the interceptor may keep the message
		err := s.RecvMsg(s.last)
		if err == nil {
			s.last.toProto(req)
		}
		return err
	case !s.bidi:
		return receiveRequest(s.ctx, m.(P), s.ServerStream.RecvMsg)
	case s.wire == nil:
		return s.ServerStream.RecvMsg(m)
	}
	return receive(s.wire, m.(P))
}

// forHandler returns a stream whose RecvMsg takes an input.
func forHandler[In, Req any, P input[In, Req]](s grpc.ServerStream) grpc.ServerStream {
	if _, unwrapped := s.(*wireStream[In, Req, P]); unwrapped {
		return s
	}
	return interceptedStream[In, Req, P]{s, s.Context().Value(wireStreamKey{}).(*wireStream[In, Req, P])}
}

// interceptedStream passes each request through the interceptors' wrappers as a generated message.
type interceptedStream[In, Req any, P input[In, Req]] struct {
	grpc.ServerStream
	inner *wireStream[In, Req, P]
}

func (s interceptedStream[In, Req, P]) RecvMsg(m any) error {
	in, req := m.(P), new(Req)
	if err := s.ServerStream.RecvMsg(req); err != nil {
		return err
	}
	*in = *s.inner.last
	in.fromProto(req)
	return nil
}
