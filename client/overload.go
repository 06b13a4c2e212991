package client

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/internal/rpcretry"
)

// Overloaded returns the entity, such as "device", or the type of actor whose key takes more than its share of an
// overloaded node, if err has the reason KEY_OVERLOADED. Otherwise it returns "".
//
// Such a call is not retried. The refusal is that of the last attempt: an earlier one may have been stored.
func Overloaded(err error) string {
	for _, detail := range status.Convert(err).Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok && info.GetReason() == "KEY_OVERLOADED" {
			return cmp.Or(info.GetMetadata()["entity"], info.GetMetadata()["actor"])
		}
	}
	return ""
}

// finalRefusal is a RESOURCE_EXHAUSTED that no layer of the client may retry.
type finalRefusal struct{ statusError }

// GRPCStatus returns the node's status.
func (r finalRefusal) GRPCStatus() *status.Status { return status.Convert(r.error) }

func isFinal(err error) bool { return errors.As(err, new(finalRefusal)) || rpcretry.Incurable(err) }

// throttle decides which refusals are retried. The connections of a [Cluster] share one, which they get as an option.
//
// gRPC's own retryThrottling would also count UNAVAILABLE, and so fail calls during an election. A throttle is a
// stats.Handler instead, which sees each attempt end before gRPC's retry policy does.
type throttle struct {
	grpc.EmptyDialOption
	budget retryBudget
}

// throttleOf returns the throttle among the options, or else a new one.
func throttleOf(options []grpc.DialOption) *throttle {
	for _, o := range options {
		if t, ok := o.(*throttle); ok {
			return t
		}
	}
	return new(throttle)
}

// judge returns the error of an attempt. A refusal either pays for its retry, or becomes final.
func (t *throttle) judge(ctx context.Context, err error) error {
	if status.Code(err) != codes.ResourceExhausted {
		return err
	}
	pause, _ := pauseAsked(err)
	if rpcretry.Incurable(err) || !endsInTime(ctx, pause) || !t.budget.spend(time.Now()) {
		return finalRefusal{statusError{err}}
	}
	return err
}

// endsInTime reports whether a pause, with its jitter, would end before the deadline.
func endsInTime(ctx context.Context, pause time.Duration) bool {
	deadline, ok := ctx.Deadline()
	return !ok || time.Until(deadline) > pause+pause/4
}

// countCall is the outermost interceptor.
func (t *throttle) countCall(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn,
	invoke grpc.UnaryInvoker, options ...grpc.CallOption,
) error {
	t.budget.calls.Add(1)
	return invoke(ctx, method, req, reply, conn, options...)
}

// throttledCall is a call under gRPC's retry policy, which only a cancellation can stop.
type throttledCall struct {
	cancel  context.CancelFunc
	refusal atomic.Value // a finalRefusal
}

type throttledCallKey struct{}

// stopRetries is the innermost interceptor.
func stopRetries(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn,
	invoke grpc.UnaryInvoker, options ...grpc.CallOption,
) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	call := &throttledCall{cancel: cancel}
	err := invoke(context.WithValue(ctx, throttledCallKey{}, call), method, req, reply, conn, options...)
	if refusal, ok := call.refusal.Load().(error); ok && err != nil {
		return refusal
	}
	return err
}

// HandleRPC implements stats.Handler. It sees no status if the refusal overtook the request, so that retry is free.
func (t *throttle) HandleRPC(ctx context.Context, event stats.RPCStats) {
	end, ok := event.(*stats.End)
	if !ok || end.Error == nil {
		return
	}
	call, ok := ctx.Value(throttledCallKey{}).(*throttledCall)
	if !ok {
		return
	}
	if err := t.judge(ctx, end.Error); isFinal(err) {
		call.refusal.Store(err)
		call.cancel()
	}
}

// TagRPC implements stats.Handler.
func (*throttle) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context { return ctx }

// TagConn implements stats.Handler.
func (*throttle) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }

// HandleConn implements stats.Handler.
func (*throttle) HandleConn(context.Context, stats.ConnStats) {}
