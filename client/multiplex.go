package client

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

const (
	// callsBeforeStream spares occasional callers the cost of opening a stream.
	callsBeforeStream = 8
	// streamLifetime is how long a stream takes new calls. The next one follows a renewed token, a failover or a load
	// balancer, and an unused connection can become idle.
	streamLifetime = time.Second
	// reopenPause follows a stream that could not be opened.
	reopenPause = 5 * time.Second
	// maxMultiplexed is the size of the largest call on a stream. Larger ones gain little and would delay the others.
	maxMultiplexed = 16 << 10
)

// Multiplex is an option for [Dial] and [DialCluster] that decides whether Publish, Ask, SendEvents and GetFeatures
// calls share a stream, which takes much less CPU time on both sides. Each call keeps its own result, deadline,
// cancellation and retries, and none waits for another.
//
// Multiplexing is on by default, unless there are other options than those of [Credentials]: unary interceptors see
// each multiplexed call, but stats handlers, service configs and per-RPC credentials see only the stream, and
// [grpc.WithDisableRetry] leaves one retry.
func Multiplex(enabled bool) grpc.DialOption { return multiplexOption{enabled: enabled} }

type multiplexOption struct {
	grpc.EmptyDialOption
	enabled bool
}

// ownOption marks an option of this package, which is known to work with multiplexing.
type ownOption struct{ grpc.DialOption }

// noRetries is [grpc.WithDisableRetry] in a form that the multiplexer can recognize.
type noRetries struct{ grpc.DialOption }

func own(options ...grpc.DialOption) []grpc.DialOption {
	for i, o := range options {
		options[i] = ownOption{o}
	}
	return options
}

// withMultiplexer adds a multiplexer as the innermost interceptor, if the options allow it.
func withMultiplexer(options []grpc.DialOption, generation *atomic.Int64, t *throttle) []grpc.DialOption {
	m, enabled, explicit := &multiplexer{generation: generation, throttle: t}, true, false
	for _, o := range options {
		switch o := o.(type) {
		case multiplexOption:
			enabled, explicit = o.enabled, true
		case noRetries:
			m.noRetries = true
		case ownOption, *throttle:
		default:
			enabled = enabled && explicit
		}
	}
	if !enabled {
		return options
	}
	return append(slices.Clip(options), grpc.WithChainUnaryInterceptor(m.intercept))
}

// multiplexer moves a connection's calls to a stream while one is open. No call waits for a stream: without one, and
// for anything that a stream cannot express, it is an ordinary unary call.
type multiplexer struct {
	noRetries  bool
	generation *atomic.Int64
	throttle   *throttle
	current    atomic.Pointer[callStream]
	missed     atomic.Int64 // calls that found no stream
}

func (m *multiplexer) intercept(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn,
	invoke grpc.UnaryInvoker, options ...grpc.CallOption,
) error {
	s := m.current.Load()
	if callMethod(method) == 0 || s == nil {
		if callMethod(method) != 0 && m.missed.Add(1) == callsBeforeStream {
			go m.run(conn) //nolint:contextcheck // outlives the call
		}
		return invoke(ctx, method, req, reply, conn, options...)
	}
	if s.generation != m.generation.Load() { // the stream is on a node that the connection has left
		s.retire()
	}
	res, decodable := reply.(fastUnmarshaler)
	call := newCall(ctx, method, req, options)
	if call == nil || !decodable {
		return invoke(ctx, method, req, reply, conn, options...)
	}
	response, sent, err := s.call(ctx, call)
	err = m.throttle.judge(ctx, err)
	switch code := status.Code(err); {
	case !sent:
	case err == nil:
		err = decodeResponse(response, res)
		if err != nil {
			return status.Errorf(codes.Internal, "decode response: %v", err)
		}
		return nil
	case code != codes.Unavailable && code != codes.ResourceExhausted, m.noRetries, !repeatable(req), isFinal(err):
		return err
	case !waitAsAsked(ctx, err):
		if errors.Is(ctx.Err(), context.Canceled) {
			return status.FromContextError(ctx.Err()).Err()
		}
		return err
	}
	return invoke(ctx, method, req, reply, conn, options...) // under the retry policy
}

// run offers streams to calls, each for its lifetime. A busy stream takes calls until the next one is open. On an
// overloaded node that takes long, and unary calls would meanwhile add to the load.
func (m *multiplexer) run(conn *grpc.ClientConn) {
	for busy := true; busy; {
		s, err := openCallStream(conn, m.generation.Load())
		m.replace(s)
		if err != nil {
			time.AfterFunc(reopenPause, func() { m.missed.Store(0) })
			return
		}
		select {
		case <-time.After(streamLifetime):
			busy = s.busy()
		case <-s.retired:
			busy = false
		}
	}
	m.replace(nil)
	m.missed.Store(0)
}

// replace retires the current stream. The next one may be nil.
func (m *multiplexer) replace(next *callStream) {
	last := m.current.Swap(next)
	if last != nil {
		last.retire()
	}
}

func callMethod(method string) granaryv1.CallMethod {
	switch method {
	case granaryv1.EventService_Publish_FullMethodName:
		return granaryv1.CallMethod_CALL_METHOD_PUBLISH
	case granaryv1.EventService_Ask_FullMethodName:
		return granaryv1.CallMethod_CALL_METHOD_ASK
	case appv1.AppService_SendEvents_FullMethodName:
		return granaryv1.CallMethod_CALL_METHOD_SEND_EVENTS
	case appv1.AppService_GetFeatures_FullMethodName:
		return granaryv1.CallMethod_CALL_METHOD_GET_FEATURES
	}
	return granaryv1.CallMethod_CALL_METHOD_UNSPECIFIED
}

// newCall encodes a call. It returns nil if the call is too large, has ended, or has options or metadata of its own.
func newCall(ctx context.Context, method string, req any, options []grpc.CallOption) *granaryv1.Call {
	message, ok := req.(fastMarshaler)
	if !ok || ctx.Err() != nil || slices.ContainsFunc(options, needsOwnStream) {
		return nil
	}
	call := &granaryv1.Call{Method: callMethod(method)}
	if deadline, ok := ctx.Deadline(); ok {
		call.TimeoutNanos = max(1, int64(time.Until(deadline)))
	}
	md, _ := metadata.FromOutgoingContext(ctx)
	for key, values := range md {
		switch {
		case key == "traceparent" && len(values) == 1:
			call.Traceparent = values[0]
		case key == "tracestate" && len(values) == 1:
			call.Tracestate = values[0]
		default:
			return nil
		}
	}
	size := message.SizeVT()
	if size+call.SizeVT() > maxMultiplexed {
		return nil
	}
	call.Request = make([]byte, size)
	if _, err := message.MarshalToSizedBufferVT(call.Request); err != nil {
		return nil
	}
	return call
}

// needsOwnStream is false for the options that this package and generated clients add to every call.
func needsOwnStream(o grpc.CallOption) bool {
	switch o := o.(type) {
	case grpc.StaticMethodCallOption, grpc.MaxRetryRPCBufferSizeCallOption:
		return false
	case grpc.ForceCodecV2CallOption:
		_, ours := o.CodecV2.(codec)
		return !ours
	case grpc.MaxRecvMsgSizeCallOption:
		return o.MaxRecvMsgSize != maxAnswer
	}
	return true
}
