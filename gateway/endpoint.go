package gateway

import (
	"context"
	"net/http"
	"path"

	"connectrpc.com/connect"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/gateway/api"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// endpoint is a method of one gateway.
type endpoint struct {
	api.Method
	g       *Gateway
	metrics callMetrics
}

// register serves rows over both protocols. All rows of a gRPC service must come in one call.
func (g *Gateway) register(methods []api.Method) {
	services := map[string]*grpc.ServiceDesc{}
	for _, m := range methods {
		e, service := &endpoint{Method: m, g: g}, path.Dir(m.Path)[1:]
		if m.Stream == nil {
			e.metrics = g.metrics.forMethod(m.Name)
		}
		if g.opts.Cluster == nil && service == granaryv1.ClusterService_ServiceDesc.ServiceName {
			continue
		}
		if services[service] == nil {
			services[service] = &grpc.ServiceDesc{ServiceName: service}
		}
		if g.endpoints[m.Path] = e; m.Stream == nil {
			e.bindUnary(services[service])
		} else {
			e.bindStream(services[service])
		}
	}
	for _, desc := range services {
		g.grpc.RegisterService(desc, nil)
	}
}

// unknownMethod answers what no service has.
func unknownMethod(_ any, srv grpc.ServerStream) error {
	name, _ := grpc.MethodFromServerStream(srv)
	return &answer.Refusal{Code: codes.Unimplemented, Reason: answer.UnknownMethod,
		Message: "unknown method " + answer.Text(name, 128) + "; use server reflection to list the methods"}
}

// bindUnary does not use generated gRPC handlers, because they answer a malformed request with a bare INTERNAL.
func (e *endpoint) bindUnary(s *grpc.ServiceDesc) {
	overGRPC := func(_ any, ctx context.Context, dec func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
		return e.call(ctx, func(ctx context.Context, in api.Input) error { return e.receiveRequest(ctx, in, dec) })
	}
	overHTTP := func(ctx context.Context, req *proto.Message) (*any, error) {
		res, err := e.serveUnary(ctx, e.inputOf(*req), nil)
		if err != nil {
			return nil, connectStatus(answer.Of(err).Proto())
		}
		return &res, nil
	}
	s.Methods = append(s.Methods, grpc.MethodDesc{MethodName: path.Base(e.Path), Handler: overGRPC})
	e.g.routes.handle(e.Path, e.Access,
		e.g.front(connect.NewUnaryHandlerSimple(e.Path, overHTTP, connectOptions(e.NewMessage))))
	for _, route := range e.Routes {
		e.g.endpoints[route.Pattern] = e
		e.g.routes.handle(route.Pattern, e.Access, e.serveRoute(route))
	}
}

func (e *endpoint) inputOf(req proto.Message) api.Input {
	in := e.NewInput()
	in.FromProto(req)
	return in
}

// call serves a unary gRPC call, whose request read decodes.
func (e *endpoint) call(ctx context.Context, read func(context.Context, api.Input) error) (any, error) {
	growStack(false) // open streams may hold all of gRPC's workers
	in := e.NewInput()
	ctx, err := e.g.admitGRPC(ctx, e.Path, e.Access)
	if err == nil {
		err = read(ctx, in)
	}
	return e.serveUnary(ctx, in, err)
}

// serveRoute serves a unary method as plain JSON. It ignores Content-Type, which curl -d sets to that of a form; the
// origin policy keeps the forms of other sites out.
func (e *endpoint) serveRoute(route api.Route) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, refusal := readBody(w, r)
		if refusal != nil {
			refuse(w, refusal)
			return
		}
		req := e.NewMessage()
		var render api.Render
		unreadable := e.screenRoute(route, r, body)
		if unreadable == nil {
			render, unreadable = route.Parse(r, body, req)
		}
		in := e.inputOf(req)
		res, err := e.serveUnary(api.WithResponse(e.g.callContext(r), w), in, unreadable)
		if err != nil {
			refuse(w, answer.Of(err))
			return
		}
		status, text := render(in.(decoded).Message(), res)
		h := w.Header()
		h["Content-Type"], h["Cache-Control"] = jsonType, noStore
		w.WriteHeader(status)
		_, _ = w.Write(append(text, '\n'))
	}
}

func (e *endpoint) bindStream(s *grpc.ServiceDesc) {
	s.Streams = append(s.Streams, grpc.StreamDesc{
		StreamName: path.Base(e.Path), ServerStreams: true, ClientStreams: e.Bidi,
		Handler: func(_ any, s grpc.ServerStream) error { return e.handleStream(forHandler(s)) },
	})
	if e.ServerSent {
		e.g.routes.handle(e.Path, e.Access, http.HandlerFunc(e.postForEvents))
		return
	}
	e.g.routes.handle(e.Path, e.Access, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		refuse(w, &answer.Refusal{Code: codes.Unimplemented, Reason: answer.StreamNeedsHTTP2,
			Message: e.Name + " requires HTTP/2: use gRPC on the same port" + e.Alternative})
	}))
}
