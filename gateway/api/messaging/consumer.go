package messaging

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/internal/auth"
	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/messaging/broker"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// releaseTimeout bounds the release of a departed consumer's leases, which otherwise expire.
const releaseTimeout = 3 * time.Second

// admitConsumer counts a waiting call against the limit of subscriptions. Its context ends when the gateway stops.
func (s *Service) admitConsumer(
	ctx context.Context, slots *semaphore.Weighted,
) (_ context.Context, done func(), _ error) {
	if !slots.TryAcquire(1) {
		return nil, nil, &answer.Refusal{Code: codes.ResourceExhausted, Reason: answer.TooManySubscriptions,
			RetryAfter: time.Second, Message: "the node is at its limit of waiting consumers; retry on another node"}
	}
	ctx, cancel := s.Life.UntilStopping(ctx)
	return ctx, func() { cancel(); slots.Release(1) }, nil
}

// mayConsume runs again while a pull waits, so it also notices a revoked credential.
func (s *Service) mayConsume(ctx context.Context, sub *pb.Subscription) error {
	if err := s.Guard.Recheck(ctx, consume.Fallback); err != nil {
		return err
	}
	err := s.Guard.Authorize(ctx, auth.Read, targetOf(sub.Stream))
	if err == nil {
		err = s.authorizeFeatures(ctx, sub)
	}
	if err != nil {
		return s.withoutOtherApps(ctx, sub, err)
	}
	if sub.Push == nil {
		return s.authorizeConsumer(ctx, sub)
	}
	return &answer.Refusal{Code: codes.FailedPrecondition, Reason: broker.PushSubscription,
		Message: fmt.Sprintf("the cluster delivers the messages of %q; create another subscription to pull them", sub.Name)}
}

// pull is SubscriptionService.Pull.
func (s *Service) pull(ctx context.Context, req *pb.PullRequest) (*pb.PullResponse, error) {
	ctx, done, err := s.admitConsumer(ctx, s.Pulls)
	if err != nil {
		return nil, err
	}
	defer done()
	api.AllowTime(ctx, max(0, min(req.Wait.AsDuration(), api.MaxWait))+s.BodyTimeout)
	res, err := s.Broker.PullIf(ctx, req, func(sub *pb.Subscription) error { return s.mayConsume(ctx, sub) })
	if err != nil && ctx.Err() != nil {
		return nil, answer.Routing(context.Cause(ctx))
	}
	s.Delivered.Add(float64(len(res.Messages)))
	return res, err
}

// attachConsumer is SubscriptionService.Attach.
func (s *Service) attachConsumer(req *pb.AttachRequest, srv grpc.ServerStream) error {
	ctx, done, err := s.admitConsumer(srv.Context(), s.Consumers)
	if err != nil {
		return err
	}
	defer done()
	settings, err := s.Broker.Settings(ctx, req.Subscription)
	if err != nil {
		return err
	}
	if err := cmp.Or(s.mayConsume(ctx, settings), broker.CheckConsumer(req.Consumer)); err != nil {
		return err
	}
	if err := srv.SendMsg(&pb.AttachResponse{}); err != nil {
		return err
	}
	// A consumer keeps its leases when the node stops, and attaches to another one.
	if <-ctx.Done(); !errors.Is(context.Cause(ctx), routing.ErrStopping) {
		s.disconnect(req)
	}
	return answer.Routing(context.Cause(ctx))
}

func (s *Service) disconnect(req *pb.AttachRequest) {
	ctx, cancel := context.WithTimeout(context.Background(), releaseTimeout)
	defer cancel()
	for {
		err := s.Broker.Disconnect(ctx, req.Subscription, req.Consumer)
		if err == nil || answer.Of(err).RetryAfter == 0 || ctx.Err() != nil {
			return
		}
		retry.Sleep(ctx, answer.Of(err).RetryAfter)
	}
}
