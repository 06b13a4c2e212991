package gateway

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"math"
	"net/http"
	"regexp"
	"strconv"
	"strings"

	"connectrpc.com/connect"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/gateway/api/app"
	"github.com/granary-dev/granary/gateway/console"
	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/internal/pbjson"
	"github.com/granary-dev/granary/messaging/broker"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// maxBodyNesting is how deep a JSON body may nest before it is read no further. It leaves room for a payload that is too
// deep to be told so.
const maxBodyNesting = 4 * intake.MaxNesting

// All responses share these values of headers, which saves an allocation for each.
var (
	noSniff, noFrames, sameOrigin = []string{"nosniff"}, []string{"DENY"}, []string{"same-origin"}
	jsonType, noStore             = []string{"application/json"}, []string{"no-store"}
)

// newHTTP makes the server of everything that is not HTTP/2.
func (g *Gateway) newHTTP(mux *routes) *http.Server {
	l := g.opts.Limits
	mux.handle(cloudEventsPath, publishEvents, http.HandlerFunc(g.cloudEvents))
	mux.handle(tailPattern, readSource, http.HandlerFunc(g.tail))
	mux.handle(watchPattern, app.Watch, http.HandlerFunc(g.watchActor))
	if g.opts.MetricsHandler != nil {
		mux.handle("GET /metrics", api.Monitoring, g.opts.MetricsHandler)
	}
	if g.opts.ProfileHandler != nil {
		mux.handle("GET /debug/pprof/", api.AdminCluster, g.opts.ProfileHandler)
	}
	mux.handle("GET /healthz", probes, http.HandlerFunc(healthz))
	mux.handle("GET /readyz", probes, http.HandlerFunc(g.readyz))
	var ui console.Handler
	if g.guard != nil {
		ui.SignIn, ui.Redeem = g.guard.SignIn, g.guard.Redeem
	}
	mux.handle("GET "+console.Path, staticFiles, ui)
	if g.guard != nil && g.opts.Auth.OIDC.ConsoleClientSecretFile != "" {
		mux.handle("POST "+console.TokenPath, signingIn, http.HandlerFunc(ui.ServeToken))
	}
	mux.handle("/", api.AnyRole, http.HandlerFunc(notFound))
	return &http.Server{
		Handler: mux, ReadHeaderTimeout: l.HeaderTimeout, ReadTimeout: l.BodyTimeout, WriteTimeout: l.BodyTimeout,
		IdleTimeout: l.IdleTimeout, MaxHeaderBytes: l.HeaderBytes, ErrorLog: slog.NewLogLogger(g.log.Handler(), slog.LevelDebug),
	}
}

// methodPath matches /PACKAGE.SERVICE/METHOD.
var methodPath = regexp.MustCompile(`^/\w+(\.\w+)+/\w+$`)

func notFound(w http.ResponseWriter, r *http.Request) {
	path := answer.Text(r.URL.Path, 128)
	if methodPath.MatchString(r.URL.Path) { // to a Connect client, not_found would be the method's own answer
		refuse(w, &answer.Refusal{Code: codes.Unimplemented, Reason: answer.UnknownMethod, Message: "unknown method " + path})
		return
	}
	message := "unknown path " + path + "; the console is at " + console.Path +
		"; call methods with POST to a path such as " + granaryv1.EventService_Publish_FullMethodName
	if strings.HasPrefix(path, app.RoutePrefix) {
		message = "no route for " + answer.Text(r.Method, 16) + " " + path + "; " + app.Usage
	}
	refuse(w, &answer.Refusal{Code: codes.NotFound, Reason: answer.UnknownMethod, Message: message})
}

// connectStatus is a status in Connect's terms. What is to be tried again says when also in the words of HTTP.
func connectStatus(s *spb.Status) *connect.Error {
	out := connect.NewError(connect.Code(s.GetCode()), errors.New(s.GetMessage()))
	for _, d := range s.GetDetails() {
		if detail, err := connect.NewErrorDetail(d); err == nil {
			out.AddDetail(detail)
		}
		retry := &errdetails.RetryInfo{}
		if d.MessageIs(retry) && d.UnmarshalTo(retry) == nil {
			seconds := math.Ceil(retry.GetRetryDelay().AsDuration().Seconds())
			out.Meta().Set("Retry-After", strconv.Itoa(int(seconds)))
		}
	}
	return out
}

// respond answers an HTTP request with a message as JSON.
func respond(w http.ResponseWriter, m proto.Message) {
	text, err := pbjson.Marshal(m)
	if err != nil {
		refuse(w, answer.Of(err))
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(text)
}

// refuse answers an HTTP request by Connect's rules where Connect itself has no say.
func refuse(w http.ResponseWriter, r *answer.Refusal) {
	if r.Reason == answer.GatewayOverloaded || r.Reason == answer.KeyOverloaded {
		refuseOverloaded(w, r)
		return
	}
	refuseStatus(w, r.Proto())
}

func refuseStatus(w http.ResponseWriter, s *spb.Status) {
	// The one writer of the form is asked, so that there is one form.
	_ = errorWriter.Write(w, connectJSON, connectStatus(s))
}

var (
	errorWriter = connect.NewErrorWriter()
	connectJSON = &http.Request{Method: http.MethodPost, Header: http.Header{"Content-Type": {"application/json"}}}
)

// front stands before the methods: it turns away what is not theirs, and gives the errors that Connect makes by itself,
// of requests that do not get as far as a method, the details that all errors have.
func (g *Gateway) front(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost {
			w.Header().Set("Allow", http.MethodPost)
			refuse(w, notPosted())
			return
		}
		if refusal := canonicalContentType(r.Header); refusal != nil {
			refuseContent(w, refusal)
			return
		}
		// Connect would read and decompress an oversized body to its end before refusing it.
		body, refusal := readBody(w, r)
		if refusal != nil {
			refuse(w, refusal)
			return
		}
		if err := g.screenConnect(r, body); err != nil {
			refuse(w, answer.Of(err))
			return
		}
		r = r.WithContext(api.WithResponse(g.callContext(r), w))
		r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
		r.Header.Del("Content-Encoding")
		d := &dresser{ResponseWriter: w}
		next.ServeHTTP(d, r)
		d.finish()
	})
}

func (g *Gateway) screenConnect(r *http.Request, body []byte) error {
	switch e := g.endpoints[r.Pattern]; {
	case e == nil:
		return nil
	case r.Header.Get("Content-Type") == "application/proto":
		return e.screenProto(r.Context(), body)
	default:
		return e.screenJSON(r.Context(), body)
	}
}

func notPosted() *answer.Refusal {
	return &answer.Refusal{Code: codes.Unimplemented, Reason: answer.UnsupportedContent,
		Message: "methods must be called with POST"}
}

func tooLarge() *answer.Refusal {
	return answer.Invalid(answer.RequestTooLarge, "request", "exceeds the limit of %d bytes", intake.MaxBytes)
}

// dresser holds an error back until it is whole, to look whether it has details.
type dresser struct {
	http.ResponseWriter
	failed int // status, if it is an error
	body   bytes.Buffer
}

// WriteHeader is of http.ResponseWriter.
func (d *dresser) WriteHeader(status int) {
	if status != http.StatusOK {
		d.failed = status
		return
	}
	d.ResponseWriter.WriteHeader(status)
}

// Write is of http.ResponseWriter.
func (d *dresser) Write(b []byte) (int, error) {
	if d.failed != 0 {
		return d.body.Write(b)
	}
	return d.ResponseWriter.Write(b)
}

// Unwrap is for http.ResponseController.
func (d *dresser) Unwrap() http.ResponseWriter { return d.ResponseWriter }

func (d *dresser) finish() {
	if d.failed == 0 {
		return
	}
	var wire struct {
		Code    string            `json:"code"`
		Message string            `json:"message"`
		Details []json.RawMessage `json:"details"`
	}
	if err := json.Unmarshal(d.body.Bytes(), &wire); err == nil && len(wire.Details) > 0 {
		d.ResponseWriter.WriteHeader(d.failed)
		_, _ = d.ResponseWriter.Write(d.body.Bytes())
		return
	}
	h := d.Header()
	h.Del("Content-Length")
	refuse(d.ResponseWriter, undressed(d.failed, wire.Code, wire.Message))
}

// undressed is the refusal that an error made by Connect stands for.
func undressed(status int, code, message string) *answer.Refusal {
	message = excerpt.Message(message, 256) // Connect and protojson quote input in full
	switch code {
	case connect.CodeInvalidArgument.String():
		message = strings.TrimPrefix(message, "unmarshal message: ")
		reason := answer.MalformedRequest
		if strings.Contains(message, errNesting.Error()) {
			reason = answer.NestedTooDeep
		} else if strings.Contains(message, errManyEvents.Error()) {
			reason = answer.TooManyEvents
		}
		return answer.Invalid(reason, "request", "%s", message)
	case connect.CodeCanceled.String():
		return answer.Routing(context.Canceled)
	case connect.CodeDeadlineExceeded.String():
		return answer.Routing(context.DeadlineExceeded)
	case connect.CodeUnimplemented.String():
		return &answer.Refusal{Code: codes.Unimplemented, Reason: answer.UnsupportedContent, Message: message}
	case "":
		return &answer.Refusal{Code: codes.InvalidArgument, Reason: answer.UnsupportedContent, Message: http.StatusText(status)}
	}
	return &answer.Refusal{Code: codes.Unknown, Reason: answer.MalformedRequest, Message: message}
}

var (
	errNesting    = errors.New("nested too deeply")
	errManyEvents = errors.New("too many events")
)

// connectCodec lets one instance of Connect's generic handler serve all methods: its request is a *proto.Message and
// its response an *any.
type connectCodec struct {
	name       string
	newRequest func() proto.Message
	encode     func(proto.Message) ([]byte, error)
	decode     func([]byte, proto.Message) error
}

func connectOptions(newRequest func() proto.Message) connect.HandlerOption {
	return connect.WithHandlerOptions(connect.WithCompressMinBytes(1<<10),
		connect.WithCodec(&connectCodec{"json", newRequest, pbjson.Marshal, decodeJSON}),
		connect.WithCodec(&connectCodec{"proto", newRequest, proto.Marshal, decodeProto}))
}

// Name is of connect.Codec.
func (c *connectCodec) Name() string { return c.name }

// Marshal is of connect.Codec.
func (c *connectCodec) Marshal(v any) ([]byte, error) { return c.encode((*v.(*any)).(proto.Message)) }

// Unmarshal is of connect.Codec.
func (c *connectCodec) Unmarshal(data []byte, v any) error {
	req := v.(*proto.Message)
	*req = c.newRequest()
	return c.decode(data, *req)
}

// decodeJSON is Connect's JSON, but strict: a field that nobody knows is an error. A mistyped "id" would otherwise be
// dropped in silence, and with it the deduplication of the event.
func decodeJSON(data []byte, v proto.Message) error {
	if len(data) == 0 {
		return errors.New("the body is empty; send a JSON object, such as {}")
	}
	switch shape := surveyJSON(data); {
	case shape.depth > maxBodyNesting:
		return errNesting
	case shape.events > intake.MaxEvents:
		return errManyEvents
	}
	if err := (protojson.UnmarshalOptions{RecursionLimit: maxBodyNesting}).Unmarshal(data, v); err != nil {
		return errors.New(strings.TrimPrefix(strings.ReplaceAll(err.Error(), "\u00a0", " "), "proto: "))
	}
	return nil
}

// decodeProto is Connect's protobuf with the bounds that gRPC requests have here.
func decodeProto(data []byte, v proto.Message) error {
	if p, ok := v.(*granaryv1.PublishRequest); ok {
		var in publishRequest
		in.Decode(bytes.Clone(data)) // Connect uses data again, and events point into it
		switch {
		case in.refusal != nil && in.refusal.Reason == answer.TooManyEvents:
			return errManyEvents
		case in.refusal != nil:
			return errors.New(in.refusal.Violations[0].Description)
		case len(in.Deep) > 0:
			return errNesting
		}
		p.Events = in.Events
		return nil
	}
	if _, ok := v.(*pb.PublishRequest); ok && countMessages(data) > broker.MaxBatch {
		return errManyEvents
	}
	return proto.Unmarshal(data, v)
}
