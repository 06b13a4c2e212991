package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/internal/auth"
	"github.com/granary-dev/granary/internal/broker"
	"github.com/granary-dev/granary/internal/cluster/tasks"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// releaseTimeout bounds the release of a departed consumer's leases, which otherwise expire.
const releaseTimeout = 3 * time.Second

// admitConsumer counts a waiting call against the limit of subscriptions. Its context ends when the gateway stops.
func (g *Gateway) admitConsumer(ctx context.Context, count *atomic.Int64) (_ context.Context, done func(), _ error) {
	if count.Add(1) > int64(g.opts.Limits.Subscriptions) {
		count.Add(-1)
		return nil, nil, &answer.Refusal{Code: codes.ResourceExhausted, Reason: answer.TooManySubscriptions,
			RetryAfter: time.Second, Message: "the node is at its limit of waiting consumers; retry on another node"}
	}
	ctx, cancel := g.untilStopping(ctx)
	return ctx, func() { cancel(); count.Add(-1) }, nil
}

func (g *Gateway) untilStopping(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		select {
		case <-g.stopping:
			cancel(routing.ErrStopping)
		case <-ctx.Done():
		}
	}()
	return ctx, func() { cancel(nil) }
}

// mayConsume runs again while a pull waits, so it also notices a revoked credential.
func (g *Gateway) mayConsume(ctx context.Context, s *pb.Subscription) error {
	if g.guard != nil {
		if err := g.guard.Check(callerOf(ctx).Principal, consume.fallback); err != nil {
			return g.guard.deny(callerOf(ctx), badCredential(err))
		}
	}
	if err := g.authorize(ctx, auth.Read, target{stream: s.Stream}); err != nil || s.Push == nil {
		return err
	}
	return &answer.Refusal{Code: codes.FailedPrecondition, Reason: broker.PushSubscription,
		Message: fmt.Sprintf("the cluster delivers the messages of %q; create another subscription to pull them", s.Name)}
}

// pull is SubscriptionService.Pull.
func (g *Gateway) pull(ctx context.Context, req *pb.PullRequest) (*pb.PullResponse, error) {
	if !g.gate.enter() {
		return nil, answer.Stopping()
	}
	defer g.gate.leave()
	ctx, done, err := g.admitConsumer(ctx, &g.subscriptions)
	if err != nil {
		return nil, err
	}
	defer done()
	allowTime(ctx, max(0, min(req.Wait.AsDuration(), maxWait))+g.opts.Limits.BodyTimeout)
	res, err := g.broker.PullIf(ctx, req, func(s *pb.Subscription) error { return g.mayConsume(ctx, s) })
	if err != nil && ctx.Err() != nil {
		return nil, answer.Routing(context.Cause(ctx))
	}
	g.metrics.subscriptionItems.Add(float64(len(res.Messages)))
	return res, err
}

// attachConsumer is SubscriptionService.Attach.
func (g *Gateway) attachConsumer(req *pb.AttachRequest, srv grpc.ServerStream) error {
	ctx, done, err := g.admitConsumer(srv.Context(), &g.consumers)
	if err != nil {
		return err
	}
	defer done()
	settings, err := g.broker.Settings(ctx, req.Subscription)
	if err != nil {
		return err
	}
	if err := cmp.Or(g.mayConsume(ctx, settings), broker.CheckConsumer(req.Consumer)); err != nil {
		return err
	}
	if err := srv.SendMsg(&pb.AttachResponse{}); err != nil {
		return err
	}
	// A consumer keeps its leases when the node stops, and attaches to another one.
	if <-ctx.Done(); !errors.Is(context.Cause(ctx), routing.ErrStopping) {
		g.disconnect(req)
	}
	return answer.Routing(context.Cause(ctx))
}

func (g *Gateway) disconnect(req *pb.AttachRequest) {
	ctx, cancel := context.WithTimeout(context.Background(), releaseTimeout)
	defer cancel()
	for {
		err := g.broker.Disconnect(ctx, req.Subscription, req.Consumer)
		if err == nil || answer.Of(err).RetryAfter == 0 || ctx.Err() != nil {
			return
		}
		tasks.Sleep(ctx, answer.Of(err).RetryAfter)
	}
}
