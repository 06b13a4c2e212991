package gateway

import (
	"context"
	"net/http"
	"path"
	"slices"

	"connectrpc.com/connect"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/gateway/answer"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// method is a row of the table of methods.
type method struct {
	path, name  string
	access      access
	streaming   bool
	noRetries   bool
	urgent      bool
	alternative string
	// bind adds the gRPC handler to the service and returns the HTTP/1.1 handler.
	bind func(*endpoint, *grpc.ServiceDesc) http.Handler
	// wrap prepares a stream for interceptors.
	wrap func(grpc.ServerStream) grpc.ServerStream
}

// withoutRetries marks a method that would take effect twice if a gRPC retry policy repeated it.
func (m method) withoutRetries() method {
	m.noRetries = true
	return m
}

// latencySensitive marks a method to which bulk work yields.
func (m method) latencySensitive() method {
	m.urgent = true
	return m
}

// overHTTP1 says what a client without HTTP/2 can do instead of opening the stream.
func (m method) overHTTP1(advice string) method {
	m.alternative = ", or " + advice
	return m
}

// endpoint is a method of one gateway.
type endpoint struct {
	method
	g       *Gateway
	metrics callMetrics
	// call serves a unary gRPC call, whose request read decodes.
	call func(ctx context.Context, read func(incoming) error) (any, error)
}

// register serves the table of methods over both protocols.
func (g *Gateway) register(s *grpc.Server, mux *routes) {
	services := map[string]*grpc.ServiceDesc{}
	for _, m := range slices.Concat(methods, messagingMethods, sqlMethods, viewMethods) {
		e, service := &endpoint{method: m, g: g}, path.Dir(m.path)[1:]
		if !m.streaming {
			e.metrics = g.metrics.forMethod(m.name)
		}
		if g.opts.Cluster == nil && service == granaryv1.ClusterService_ServiceDesc.ServiceName {
			continue
		}
		if services[service] == nil {
			services[service] = &grpc.ServiceDesc{ServiceName: service}
		}
		g.endpoints[m.path] = e
		mux.handle(m.path, m.access, m.bind(e, services[service]))
	}
	for name, desc := range services {
		s.RegisterService(desc, nil)
		mux.handle("/"+name+"/", anyRole, g.front(http.NotFoundHandler()))
	}
}

// unknownMethod answers what no service has.
func unknownMethod(_ any, srv grpc.ServerStream) error {
	name, _ := grpc.MethodFromServerStream(srv)
	return &answer.Refusal{Code: codes.Unimplemented, Reason: answer.UnknownMethod,
		Message: "unknown method " + answer.Text(name, 128) + "; use server reflection to list the methods"}
}

type handler[In, Res any] = func(*Gateway, context.Context, In) (*Res, error)

// unary declares a method whose request is read by its generated decoder.
func unary[Req, Res any](route, name string, h handler[*Req, Res]) method {
	return customUnary(route, name, func(g *Gateway, ctx context.Context, in *request[Req]) (*Res, error) {
		if err := checkTenant(in.msg); err != nil {
			return nil, err
		}
		return h(g, ctx, in.msg)
	})
}

// customUnary declares a method with a decoder of its own. Generated gRPC handlers are not used because they answer a
// malformed request with a bare INTERNAL.
func customUnary[In, Req, Res any, P input[In, Req]](route, name string, h handler[P, Res]) method {
	return method{path: route, name: name, bind: func(e *endpoint, s *grpc.ServiceDesc) http.Handler {
		e.call = func(ctx context.Context, read func(incoming) error) (any, error) {
			in := P(new(In))
			ctx, err := e.g.admitGRPC(ctx, route, e.access)
			if err == nil {
				err = read(in)
			}
			return serveUnary(ctx, e, e.g.interceptor, in, err, h)
		}
		overGRPC := func(_ any, ctx context.Context, dec func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
			return e.call(ctx, func(in incoming) error { return receiveRequest(ctx, in, dec) })
		}
		overHTTP := func(ctx context.Context, req *Req) (*Res, error) {
			in := P(new(In))
			in.fromProto(req)
			res, err := serveUnary(ctx, e, e.g.interceptor, in, nil, h)
			if err != nil {
				return nil, connectStatus(answer.Of(err).Proto())
			}
			return res, nil
		}
		s.Methods = append(s.Methods, grpc.MethodDesc{MethodName: path.Base(route), Handler: overGRPC})
		return e.g.front(connect.NewUnaryHandlerSimple(route, overHTTP, connectOptions))
	}}
}

// serverStream declares a method with one request and a stream of responses.
func serverStream[Req any](route, name string, h func(*Gateway, *Req, grpc.ServerStream) error) method {
	return streaming[request[Req], Req](route, name, false, func(g *Gateway, s grpc.ServerStream) error {
		var in request[Req]
		if err := s.RecvMsg(&in); err != nil {
			return err
		}
		if err := g.endpoints[route].authorize(s.Context(), &in); err != nil {
			return err
		}
		return h(g, in.msg, s)
	})
}

// bidiStream declares a bidirectional stream. Its handler passes an *In to RecvMsg, and checks it for a refusal.
// The handler must also authorize the scope of each message.
func bidiStream[In, Req any, P input[In, Req]](route, name string, h func(*Gateway, grpc.ServerStream) error) method {
	return streaming[In, Req, P](route, name, true, h)
}

func streaming[In, Req any, P input[In, Req]](
	route, name string, bidi bool, h func(*Gateway, grpc.ServerStream) error,
) method {
	wrap := func(s grpc.ServerStream) grpc.ServerStream { return newWireStream[In, Req, P](s, bidi) }
	bind := func(e *endpoint, s *grpc.ServiceDesc) http.Handler {
		s.Streams = append(s.Streams, grpc.StreamDesc{
			StreamName: path.Base(route), ServerStreams: true, ClientStreams: bidi,
			Handler: func(_ any, s grpc.ServerStream) error { return h(e.g, forHandler[In, Req, P](s)) },
		})
		return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			refuse(w, &answer.Refusal{Code: codes.Unimplemented, Reason: answer.StreamNeedsHTTP2,
				Message: name + " requires HTTP/2: use gRPC on the same port" + e.alternative})
		})
	}
	return method{path: route, name: name, streaming: true, bind: bind, wrap: wrap}
}
