package broker

import (
	"cmp"
	"context"

	"github.com/granary-dev/granary/cluster/routing/answer"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// Pause is like [Broker.Nack], but counts no attempt, and stops deliveries until [Broker.Resume].
func (b *Broker) Pause(ctx context.Context, req *pb.NackRequest) error {
	ranges, err := rangesOf(req.AckIds)
	reason := answer.Text(cmp.Or(req.Reason, "no reason given"), maxReasonBytes)
	return b.update(ctx, req.Subscription, &brokerv1.Pause{Lease: req.Lease, Ranges: ranges, Reason: reason},
		checkLease(req.Lease), err)
}

// Paused returns why a subscription is paused, or "".
func (b *Broker) Paused(ctx context.Context, name string) (string, error) {
	s, err := b.snapshot(ctx, name)
	if err != nil {
		return "", err
	}
	return s.Paused, nil
}

// Resume implements SubscriptionService.Resume.
func (b *Broker) Resume(ctx context.Context, req *pb.ResumeRequest) (*pb.ResumeResponse, error) {
	if reason, err := b.Paused(ctx, req.Subscription); reason == "" {
		return &pb.ResumeResponse{}, err
	}
	return &pb.ResumeResponse{WasPaused: true}, b.update(ctx, req.Subscription, &brokerv1.Resume{})
}
