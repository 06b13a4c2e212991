package client

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/internal/rpcretry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// A node is left after a quarter of a call's timeout, within these bounds.
const (
	minHedgeDelay = 100 * time.Millisecond
	maxHedgeDelay = time.Second
)

// attemptFunc sends a call's request and decodes the response into reply.
type attemptFunc func(ctx context.Context, reply any) error

// hedge runs first. If the watchdog leaves the node meanwhile, it also runs second, unless that is nil. The first
// attempt is kept alive, because its node may only be slow. A failure of the second counts only if the first times out,
// because the other node may lack a token or a release.
func (w *watchdog) hedge(ctx context.Context, reply any, first, second attemptFunc) error {
	generation, started := w.generation.Load(), time.Now()
	step := hedgeDelay(ctx) / 2 // once before the probe, and once for its answer
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	var replyType protoreflect.MessageType // taken now, because the first attempt writes to reply
	if second != nil {
		replyType = reply.(proto.Message).ProtoReflect().Type()
	}
	var answer proto.Message // set if the second attempt was answered
	var answerErr error
	var won bool
	done := make(chan struct{})
	timer := time.AfterFunc(step, func() {
		if second == nil {
			w.leaveIfSilent(generation, step)
			return
		}
		defer close(done)
		if !w.awaitSilence(ctx, generation, step) {
			return
		}
		own := replyType.New().Interface()
		err := second(ctx, own)
		if isAnswer(err) {
			answer, answerErr = own, err
		}
		won = err == nil && !hasRefusedEvent(own)
		if won {
			cancel()
		}
	})

	err := first(ctx, reply)
	cancel()
	if isAnswer(err) {
		w.recordAnswer(generation, started)
	}
	timedOut := status.Code(err) == codes.DeadlineExceeded
	if timer.Stop() {
		if timedOut { // too short to hedge, but later calls should move
			go w.leaveIfSilent(generation, step)
		}
		return err
	}
	if second == nil {
		return err
	}
	<-done // the caller may change the request after the call
	if err == nil || answer == nil || !won && !timedOut {
		return err
	}
	proto.Reset(reply.(proto.Message))
	proto.Merge(reply.(proto.Message), answer)
	return answerErr
}

// awaitSilence reports whether the node was left before ctx ended.
func (w *watchdog) awaitSilence(ctx context.Context, generation int64, step time.Duration) bool {
	for {
		left := make(chan bool, 1)
		go func() { left <- w.leaveIfSilent(generation, step) }()
		select {
		case <-ctx.Done():
			return false
		case silent := <-left:
			if silent {
				return true
			}
		}
		if !retry.Sleep(ctx, step) {
			return false
		}
	}
}

func hedgeDelay(ctx context.Context) time.Duration {
	deadline, ok := ctx.Deadline()
	if !ok {
		return maxHedgeDelay
	}
	return min(max(time.Until(deadline)/4, minHedgeDelay), maxHedgeDelay)
}

// isAnswer is false for an error that another attempt might not get.
func isAnswer(err error) bool {
	switch status.Code(err) {
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled:
		return false
	case codes.ResourceExhausted:
		return rpcretry.Incurable(err)
	}
	return true
}

// hasRefusedEvent reports whether a successful response holds the final error of an event.
func hasRefusedEvent(reply proto.Message) bool {
	response, _ := reply.(*granaryv1.PublishResponse)
	return slices.ContainsFunc(response.GetResults(), func(r *granaryv1.Result) bool {
		err := status.ErrorProto(r.GetStatus())
		return err != nil && isAnswer(err)
	})
}

// hedgeable reports whether a call may run on two nodes at once. That takes more than a retry does: the call must be
// cheap, and harmless if a resumed node runs it after the caller's later calls, which rules out edits of lists.
func hedgeable(req, reply any, options []grpc.CallOption) bool {
	if _, ok := reply.(proto.Message); !ok || slices.ContainsFunc(options, reportsToCaller) {
		return false
	}
	switch req.(type) {
	case *appv1.ExplainDecisionRequest, *appv1.GetListRowsRequest, *messagingv1.AckRequest, *messagingv1.ExtendRequest:
		return true
	case *messagingv1.PublishRequest:
		return repeatable(req)
	}
	return reachesGrains(req) && repeatable(req)
}

// reportsToCaller is true for the options through which two attempts would write to the same variable.
func reportsToCaller(o grpc.CallOption) bool {
	switch o.(type) {
	case grpc.HeaderCallOption, grpc.TrailerCallOption, grpc.PeerCallOption, grpc.OnFinishCallOption:
		return true
	}
	return false
}
