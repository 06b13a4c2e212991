// Package api declares the methods of the public API, independently of the protocol that carries them. Each package
// below it holds services. The gateway serves their rows over gRPC and HTTP, with authentication, interceptors and
// metrics. CONTRIBUTING.md has the steps for adding a method.
package api

import (
	"context"
	"net/http"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

// Service is a struct of dependencies with handlers. The gateway sets its fields once the node has started. It then
// calls the method Start(), if there is one, and only afterwards any handler.
type Service interface {
	// Methods returns the rows. It is called on the zero value, so it must not read the fields.
	Methods() []Method
}

// Method is a row that declares one RPC. Make it with [Unary], [CustomUnary], [ServerStream] or [BidiStream].
type Method struct {
	// Path is the full gRPC name. Name appears in metrics and logs.
	Path, Name string
	// NewMessage returns an empty request as a generated message, and NewInput as the handler takes it.
	NewMessage func() proto.Message
	NewInput   func() Input
	// Call is the handler of a unary method, and Stream that of any other. A Bidi stream gets no Input.
	Call   func(context.Context, Input) (any, error)
	Stream func(Input, grpc.ServerStream) error
	Bidi   bool
	// IsResponse reports whether a value has the type that Call returns.
	IsResponse func(any) bool

	// The methods below set these.
	Access                   Access
	Gated, NoRetries, Urgent bool
	ServerSent               bool
	Alternative              string
	AuditDetail              func(req, res any) string
	Routes                   []Route
}

// Needs declares the method's access. Without it, every caller is denied once TLS is configured.
func (m Method) Needs(a Access) Method {
	m.Access = a
	return m
}

// HoldsShutdown makes a stopping gateway refuse new calls and wait for the running ones.
func (m Method) HoldsShutdown() Method {
	m.Gated = true
	return m
}

// WithoutRetries marks a method that would take effect twice if a gRPC retry policy repeated it.
func (m Method) WithoutRetries() Method {
	m.NoRetries = true
	return m
}

// LatencySensitive marks a method to which bulk work yields.
func (m Method) LatencySensitive() Method {
	m.Urgent = true
	return m
}

// OverHTTP1 says what a client without HTTP/2 can do instead of opening the stream.
func (m Method) OverHTTP1(advice string) Method {
	m.Alternative = ", or " + advice
	return m
}

// AlsoAsEvents lets HTTP clients post a server stream's request as JSON, and read its responses as server-sent events.
func (m Method) AlsoAsEvents() Method {
	m.ServerSent = true
	return m
}

// AuditedAs replaces the request's text in the audit log of an admin method. res is nil after an error.
func (m Method) AuditedAs(detail func(req, res any) string) Method {
	m.AuditDetail = detail
	return m
}

// AlsoAt serves a unary method as plain JSON too.
func (m Method) AlsoAt(routes ...Route) Method {
	m.Routes = routes
	return m
}

// Route is a plain JSON form of a unary method. Most are made with [NewRoute].
type Route struct {
	Pattern string
	// Parse fills the request before it is authorized, so it must not read stored data.
	Parse func(r *http.Request, body []byte, req proto.Message) (Render, error)
}

// Render returns the status and JSON of a response.
type Render func(req, res any) (status int, body []byte)

// NewRoute returns a route at a pattern of [http.ServeMux], whose responses all have one form.
func NewRoute[Req, Res any](pattern string, parse func(r *http.Request, body []byte, req *Req) error,
	render func(*Req, *Res) (int, []byte),
) Route {
	untyped := func(req, res any) (int, []byte) { return render(req.(*Req), res.(*Res)) }
	return Route{Pattern: pattern, Parse: func(r *http.Request, body []byte, req proto.Message) (Render, error) {
		return untyped, parse(r, body, any(req).(*Req))
	}}
}

// Unary declares a method whose request is read by its generated decoder.
func Unary[Req, Res any](path, name string, h func(context.Context, *Req) (*Res, error)) Method {
	return CustomUnary[Req](path, name, func(ctx context.Context, in *Request[Req]) (*Res, error) {
		if err := CheckTenant(in.Msg); err != nil {
			return nil, err
		}
		return h(ctx, in.Msg)
	})
}

// CustomUnary declares a method with a decoder of its own for the message Req.
func CustomUnary[Req, In, Res any, P input[In]](path, name string, h func(context.Context, P) (*Res, error)) Method {
	m := row[Req, In, P](path, name)
	m.IsResponse = func(res any) bool { _, ok := res.(*Res); return ok }
	m.Call = func(ctx context.Context, in Input) (any, error) {
		res, err := h(ctx, in.(P))
		if err != nil {
			return nil, err
		}
		return res, nil
	}
	return m
}

// ServerStream declares a method with one request and a stream of responses.
func ServerStream[Req any](path, name string, h func(*Req, grpc.ServerStream) error) Method {
	m := row[Req, Request[Req]](path, name)
	m.Stream = func(in Input, s grpc.ServerStream) error { return h(in.(*Request[Req]).Msg, s) }
	return m
}

// BidiStream declares a bidirectional stream. Its handler passes an *In to RecvMsg, and checks it for a refusal.
// The handler must also authorize the scope of each message.
func BidiStream[Req, In any, P input[In]](path, name string, h func(grpc.ServerStream) error) Method {
	m := row[Req, In, P](path, name)
	m.Bidi, m.Stream = true, func(_ Input, s grpc.ServerStream) error { return h(s) }
	return m
}

type input[In any] interface {
	*In
	Input
}

func row[Req, In any, P input[In]](path, name string) Method {
	return Method{Path: path, Name: name, NewInput: func() Input { return P(new(In)) },
		NewMessage: func() proto.Message { return any(new(Req)).(proto.Message) }}
}
