package gateway

import (
	"context"
	"errors"
	"io"
	"runtime"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/gateway/api"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

const (
	maxCallsPerMessage = 1000
	// costOfCall charges a multiplexed call's goroutine to the in-flight budget, which bounds their number.
	costOfCall = 4 << 10
	// resultBytes ends a response, so that large replies stay within the receive limit of stock clients.
	resultBytes = 256 << 10
)

var multiplexed = map[v1.CallMethod]string{
	v1.CallMethod_CALL_METHOD_PUBLISH: v1.EventService_Publish_FullMethodName,
	v1.CallMethod_CALL_METHOD_ASK:     v1.EventService_Ask_FullMethodName,

	v1.CallMethod_CALL_METHOD_SEND_EVENTS:  appv1.AppService_SendEvents_FullMethodName,
	v1.CallMethod_CALL_METHOD_GET_FEATURES: appv1.AppService_GetFeatures_FullMethodName,
}

// multiplexRequest counts the calls before it decodes them: an empty one takes two bytes on the wire.
type multiplexRequest struct {
	api.Request[v1.MultiplexRequest]
}

func (r *multiplexRequest) Decode(data []byte) {
	count := 0
	// A syntax error is reported by the decoder below.
	_ = api.Fields(data, func(protowire.Number, protowire.Type, []byte, uint64) error { count++; return nil })
	if count <= maxCallsPerMessage {
		r.Request.Decode(data)
		return
	}
	r.Request.Decode(nil)
	r.Refusal = answer.Invalid(answer.MalformedRequest, "calls", "the message has %d calls; at most %d are allowed",
		count, maxCallsPerMessage)
}

// multiplexer serves one Multiplex stream. Each call runs its method's unary handler on a goroutine of its own.
type multiplexer struct {
	g       *Gateway
	srv     grpc.ServerStream
	targets map[v1.CallMethod]callTarget
	idle    chan func() // to goroutines that have finished a call, and whose stacks have grown
	wake    chan struct{}

	mu      sync.Mutex
	calls   map[uint64]context.CancelFunc // unanswered
	results []*v1.CallResult
	closed  bool  // no call starts any more
	err     error // the stream's status, once closed
}

type callTarget struct {
	endpoint *endpoint
	ctx      context.Context
}

// multiplex is MultiplexService.Multiplex.
func (g *Gateway) multiplex(srv grpc.ServerStream) error {
	m := &multiplexer{
		g: g, srv: srv, targets: map[v1.CallMethod]callTarget{}, idle: make(chan func()), wake: make(chan struct{}, 1),
		calls: map[uint64]context.CancelFunc{},
	}
	for method, path := range multiplexed {
		ctx := grpc.NewContextWithServerTransportStream(context.WithoutCancel(srv.Context()), callTransport(path))
		m.targets[method] = callTarget{g.endpoints[path], ctx}
	}
	first, err := m.read()
	if err != nil {
		return ignoreEOF(err)
	}
	if err := srv.SendMsg(&v1.MultiplexResponse{MaxCalls: uint32(g.opts.Limits.Streams)}); err != nil {
		return err
	}
	// gRPC cancels the context when the handler returns.
	context.AfterFunc(srv.Context(), m.cancelAll)
	g.life.Go(func() { m.close(ignoreEOF(m.receive(first))) })
	return g.publisher.runSender(srv, "multiplex", "events with ids", m.send)
}

// close lets the stream end with a status once the running calls are answered.
func (m *multiplexer) close(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.closed {
		m.closed, m.err = true, err
	}
	poke(m.wake)
}

func (m *multiplexer) cancelAll() {
	m.close(answer.Routing(context.Canceled))
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, cancel := range m.calls {
		cancel()
	}
}

func ignoreEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func (m *multiplexer) read() ([]*v1.Call, error) {
	var in multiplexRequest
	if err := m.srv.RecvMsg(&in); err != nil {
		return nil, err
	}
	if in.Refusal != nil {
		return nil, in.Refusal
	}
	return in.Msg.GetCalls(), nil
}

// receive starts the given calls and all that follow.
func (m *multiplexer) receive(calls []*v1.Call) (err error) {
	defer close(m.idle)
	for ; err == nil; calls, err = m.read() {
		for _, c := range calls {
			if err := m.start(c); err != nil {
				return err
			}
		}
	}
	return err
}

// start starts or cancels a call. It fails if the client breaks the protocol.
func (m *multiplexer) start(c *v1.Call) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch cancel := m.calls[c.GetId()]; {
	case c.GetMethod() == v1.CallMethod_CALL_METHOD_CANCEL:
		if cancel != nil {
			cancel()
		}
		return nil
	case m.closed:
		return nil
	case cancel != nil:
		return answer.Invalid(answer.MalformedRequest, "calls", "the id %d belongs to an unanswered call", c.GetId())
	case len(m.calls) >= m.g.opts.Limits.Streams:
		return answer.Invalid(answer.MalformedRequest, "calls", "at most %d calls may be unanswered", len(m.calls))
	}
	target, known := m.targets[c.GetMethod()]
	if !known || !m.g.publisher.budget.TryAcquire(costOfCall) {
		r := answer.Overloaded()
		if !known {
			r = answer.InvalidCode(codes.Unimplemented, answer.UnknownMethod, "method", "%v is unknown", c.GetMethod())
		}
		m.calls[c.GetId()] = func() {}
		m.queue(&v1.CallResult{Id: c.GetId(), Status: r.Proto()})
		return nil
	}
	ctx, cancel := contextOf(target.ctx, c)
	m.calls[c.GetId()] = cancel
	run := func() {
		result := target.endpoint.runCall(ctx, c)
		cancel()
		m.g.publisher.budget.Release(costOfCall)
		m.mu.Lock()
		defer m.mu.Unlock()
		m.queue(result)
	}
	select {
	case m.idle <- run:
	default:
		m.g.life.Go(func() { m.work(run) })
	}
	return nil
}

// work runs a call and then waits for further ones. The budget does not cover idle workers, so the gateway keeps only
// as many as one stream can use.
func (m *multiplexer) work(call func()) {
	for call != nil {
		call()
		if call = nil; m.g.idleWorkers.Add(1) <= int64(m.g.opts.Limits.Streams) {
			call = <-m.idle
		}
		m.g.idleWorkers.Add(-1)
	}
}

// queue passes a result to the sender. The caller holds mu.
func (m *multiplexer) queue(r *v1.CallResult) {
	m.results = append(m.results, r)
	poke(m.wake)
}

func contextOf(ctx context.Context, c *v1.Call) (context.Context, context.CancelFunc) {
	if c.GetTraceparent() != "" {
		md, _ := metadata.FromIncomingContext(ctx)
		md.Set("traceparent", c.GetTraceparent())
		md.Set("tracestate", c.GetTracestate())
		ctx = metadata.NewIncomingContext(ctx, md)
	}
	if c.GetTimeoutNanos() != 0 {
		return context.WithTimeout(ctx, time.Duration(c.GetTimeoutNanos()))
	}
	return context.WithCancel(ctx)
}

func (e *endpoint) runCall(ctx context.Context, c *v1.Call) *v1.CallResult {
	result := &v1.CallResult{Id: c.GetId()}
	res, err := e.call(ctx, func(ctx context.Context, in api.Input) error {
		if err := e.screenProto(ctx, c.GetRequest()); err != nil {
			return err
		}
		in.Decode(c.GetRequest())
		if r := in.Refused(); r != nil {
			return r
		}
		return nil
	})
	if err == nil {
		result.Response, err = res.(interface{ MarshalVT() ([]byte, error) }).MarshalVT()
	}
	if err != nil {
		result.Status = answer.Of(err).Proto()
	}
	return result
}

// send sends results until the stream is closed and every call is answered.
func (m *multiplexer) send(respond func(any) error) error {
	for stopping := m.g.life.Stopping; ; {
		select {
		case <-m.wake:
		case <-stopping:
			stopping = nil
			m.close(answer.Stopping())
		}
		results, done := m.collect()
		if len(results) > 0 {
			if err := respond(&v1.MultiplexResponse{Results: results}); err != nil {
				return err
			}
		}
		if done {
			return m.err
		}
	}
}

// collect takes the results for one response, and reports whether it is the last.
func (m *multiplexer) collect() (results []*v1.CallResult, done bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.calls) > len(m.results) { // calls that committed together are about to finish
		m.mu.Unlock()
		runtime.Gosched()
		m.mu.Lock()
	}
	n := 0
	for size := 0; n < len(m.results) && size < resultBytes; n++ {
		size += m.results[n].SizeVT()
		delete(m.calls, m.results[n].GetId())
	}
	results, m.results = m.results[:n:n], append([]*v1.CallResult(nil), m.results[n:]...)
	if len(m.results) > 0 {
		poke(m.wake)
	}
	return results, m.closed && len(m.calls) == 0
}

// callTransport names the method of a multiplexed call for [grpc.Method], and keeps the call's response metadata off
// the shared stream.
type callTransport string

func (t callTransport) Method() string             { return string(t) }
func (callTransport) SetHeader(metadata.MD) error  { return nil }
func (callTransport) SendHeader(metadata.MD) error { return nil }
func (callTransport) SetTrailer(metadata.MD) error { return nil }
