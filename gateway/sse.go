package gateway

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/internal/auth"
	"github.com/granary-dev/granary/internal/pbjson"
	"github.com/granary-dev/granary/messaging/broker"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

const (
	tailPattern = "GET /v1/streams/{stream}"
	// tailKeepAlive is shorter than the idle timeout of common proxies.
	tailKeepAlive = 15 * time.Second
)

// tail serves StreamService.Subscribe as server-sent events.
func (g *Gateway) tail(w http.ResponseWriter, r *http.Request) {
	req, unreadable := tailRequest(r, "from", "key_prefix", "type", "until_live")
	g.endpoints[v1.StreamService_Subscribe_FullMethodName].serveEvents(w, r, req, unreadable, tailEvents)
}

// postForEvents serves a method that is marked by [api.Method.AlsoAsEvents].
func (e *endpoint) postForEvents(w http.ResponseWriter, r *http.Request) {
	body, refusal := readBody(w, r)
	if refusal != nil {
		refuse(w, refusal)
		return
	}
	req := e.NewMessage()
	var unreadable error
	if r.Method != http.MethodPost {
		w.Header().Set("Allow", http.MethodPost)
		unreadable = notPosted()
	} else if err := e.screenJSON(r.Context(), body); err != nil {
		unreadable = err
	} else if err := decodeJSON(body, req); err != nil {
		unreadable = undressed(http.StatusBadRequest, connect.CodeInvalidArgument.String(), err.Error())
	}
	e.serveEvents(w, r, req, unreadable, func(res proto.Message) ([]byte, error) {
		data, err := pbjson.Marshal(res)
		return fmt.Appendf(nil, "data: %s\n\n", data), err
	})
}

// serveEvents runs a server stream through the same middleware and interceptors as over gRPC.
func (e *endpoint) serveEvents(w http.ResponseWriter, r *http.Request, req proto.Message, unreadable error,
	encode func(proto.Message) ([]byte, error),
) {
	ctx, cancel := context.WithCancelCause(withCallInfo(r))
	defer cancel(nil)
	g := e.g
	s := &eventStream{ctx: ctx, req: req, encode: encode, w: w, timeout: g.opts.Limits.SendTimeout}
	var watcher sync.WaitGroup
	watcher.Go(func() { cancel(g.watchTail(s, e.Access.Fallback)) })
	err := e.serve(ctx, unreadable, func() error { return e.interceptTail(s, g.opts.StreamInterceptors) })
	cancel(err)
	watcher.Wait()
	s.mu.Lock() // a handler may leave a goroutine in SendMsg, which must not use the response from here on
	defer s.mu.Unlock()
	switch refusal := answer.Of(context.Cause(ctx)); {
	case err == nil:
		_ = s.write([]byte("event: end\ndata: {}\n\n"))
	case !s.opened.Load() && (refusal.RetryAfter == 0 || r.Header.Get("Last-Event-ID") == ""):
		refuse(w, refusal)
	default: // an EventSource reconnects after the end of a stream, but never after an error status
		status, _ := pbjson.Marshal(refusal.Proto())
		_ = s.write(fmt.Appendf(nil, "event: error\ndata: %s\n\n", status))
	}
}

// tailRequest refuses a parameter that is not among the known ones.
func tailRequest(r *http.Request, known ...string) (*v1.SubscribeRequest, error) {
	query := r.URL.Query()
	for name := range query {
		if !slices.Contains(known, name) {
			return nil, answer.Invalid(answer.MalformedRequest, "query",
				"unknown parameter %q; want one of %s", answer.Text(name, 64), strings.Join(known, ", "))
		}
	}
	untilLive, err := strconv.ParseBool(cmp.Or(query.Get("until_live"), strconv.FormatBool(query.Has("until_live"))))
	if err != nil {
		return nil, answer.Invalid(answer.MalformedRequest, "until_live", "must be true or false")
	}
	req := &v1.SubscribeRequest{Source: &v1.SubscribeRequest_Stream{Stream: r.PathValue("stream")},
		KeyPrefix: query.Get("key_prefix"), Types: query["type"], Format: v1.StateFormat_STATE_FORMAT_PROTOBUF,
		UntilLive: untilLive || r.Method == http.MethodHead}
	switch from := cmp.Or(r.Header.Get("Last-Event-ID"), query.Get("from")); from {
	case "", "now":
	case "beginning":
		req.From = &v1.SubscribeRequest_Start{Start: v1.SubscribeStart_SUBSCRIBE_START_BEGINNING}
	default:
		req.From = &v1.SubscribeRequest_Position{Position: from}
	}
	return req, nil
}

func (e *endpoint) interceptTail(s grpc.ServerStream, interceptors []grpc.StreamServerInterceptor) error {
	if len(interceptors) > 0 {
		next := func(_ any, s grpc.ServerStream) error { return e.interceptTail(s, interceptors[1:]) }
		return interceptors[0](e.g, s, &grpc.StreamServerInfo{FullMethod: e.Path, IsServerStream: true}, next)
	}
	req := e.NewMessage()
	if err := s.RecvMsg(req); err != nil {
		return err
	}
	return e.respondTo(e.inputOf(req), s)
}

// watchTail sends keep-alives until the stream ends or its credential is no longer valid.
func (g *Gateway) watchTail(s *eventStream, fallback auth.Fallback) (err error) {
	var recheck <-chan time.Time
	if g.guard != nil {
		recheck = time.Tick(recheckEvery)
	}
	for keepAlive := time.Tick(tailKeepAlive); err == nil; {
		select {
		case <-s.ctx.Done():
			err = s.ctx.Err()
		case <-keepAlive:
			if s.opened.Load() {
				err = s.send([]byte(":\n\n"))
			}
		case <-recheck:
			err = g.guard.Recheck(s.ctx, fallback)
		}
	}
	return err
}

// eventStream presents an HTTP response as a server stream.
type eventStream struct {
	ctx     context.Context
	req     proto.Message
	encode  func(proto.Message) ([]byte, error)
	timeout time.Duration
	opened  atomic.Bool

	mu sync.Mutex
	w  http.ResponseWriter
}

func (s *eventStream) Context() context.Context   { return s.ctx }
func (*eventStream) SetHeader(metadata.MD) error  { return nil }
func (*eventStream) SendHeader(metadata.MD) error { return nil }
func (*eventStream) SetTrailer(metadata.MD)       {}

func (s *eventStream) RecvMsg(m any) error {
	proto.Merge(m.(proto.Message), s.req)
	return nil
}

func (s *eventStream) SendMsg(m any) error {
	events, err := s.encode(m.(proto.Message))
	if err != nil {
		return err
	}
	return s.send(events)
}

// send writes unless the stream has ended.
func (s *eventStream) send(events []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.ctx.Err(); err != nil {
		return err
	}
	return s.write(events)
}

// tailEvents puts the id on the last event, because a position covers a whole response.
func tailEvents(m proto.Message) (out []byte, _ error) {
	res := m.(*v1.SubscribeResponse)
	for i, item := range res.GetItems() {
		message, err := broker.MessageOf(item)
		if err != nil {
			return nil, err
		}
		broker.AsJSON(message)
		data, err := pbjson.Marshal(message)
		if err != nil {
			return nil, err
		}
		if i > 0 {
			out = append(out, '\n')
		}
		out = fmt.Appendf(out, "data: %s\n", data)
	}
	return endEvents(out, res), nil
}

// positioned is a response of a stream that can be resumed.
type positioned interface {
	GetPosition() string
	GetLive() bool
	GetExpired() uint64
}

// endEvents adds a response's position to its events, of which the last is still open.
func endEvents(out []byte, res positioned) []byte {
	if len(out) == 0 {
		out = fmt.Appendf(out, "event: position\ndata: {\"live\":%t}\n", res.GetLive())
	}
	if n := res.GetExpired(); n > 0 {
		out = append(fmt.Appendf(nil, "event: expired\ndata: {\"messages\":%d}\n\n", n), out...)
	}
	return fmt.Appendf(out, "id: %s\n\n", res.GetPosition())
}

// write replaces the server's time limit for a request by one for each write. The caller holds mu.
func (s *eventStream) write(events []byte) error {
	control := http.NewResponseController(s.w)
	if !s.opened.Swap(true) {
		s.w.Header().Set("Content-Type", "text/event-stream")
		s.w.Header().Set("Cache-Control", "no-store")
		s.w.Header().Set("X-Accel-Buffering", "no")
	}
	_ = control.SetWriteDeadline(time.Now().Add(s.timeout))
	_, err := s.w.Write(events)
	if err = cmp.Or(err, control.Flush()); err != nil {
		return err
	}
	return control.SetWriteDeadline(time.Time{})
}
