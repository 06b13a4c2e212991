package broker

import (
	"context"
	"math"
	"slices"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/system/queue"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const (
	maxConsumerBytes = 128
	maxReasonBytes   = 200
)

// Ack implements SubscriptionService.Ack.
func (b *Broker) Ack(ctx context.Context, req *pb.AckRequest) (*pb.AckResponse, error) {
	ranges, err := rangesOf(req.AckIds)
	event := &brokerv1.Ack{Lease: req.Lease, Ranges: ranges}
	return &pb.AckResponse{}, b.update(ctx, req.Subscription, event, checkLease(req.Lease), err)
}

// Nack implements SubscriptionService.Nack.
func (b *Broker) Nack(ctx context.Context, req *pb.NackRequest) (*pb.NackResponse, error) {
	ranges, err := rangesOf(req.AckIds)
	event := &brokerv1.Nack{
		Lease: req.Lease, Ranges: ranges, Reason: answer.Text(req.Reason, maxReasonBytes), DeadLetter: req.DeadLetter,
	}
	if req.Delay != nil {
		event.Delay = new(req.Delay.AsDuration().Microseconds())
	}
	return &pb.NackResponse{}, b.update(ctx, req.Subscription, event, checkLease(req.Lease), err,
		checkDuration(answer.InvalidSubscription, "delay", req.Delay, 0, maxHold))
}

// Extend implements SubscriptionService.Extend.
func (b *Broker) Extend(ctx context.Context, req *pb.ExtendRequest) (*pb.ExtendResponse, error) {
	event := &brokerv1.Extend{Lease: req.Lease, Duration: req.LeaseDuration.AsDuration().Microseconds()}
	return &pb.ExtendResponse{}, b.update(ctx, req.Subscription, event, checkLease(req.Lease),
		checkDuration(answer.InvalidSubscription, "lease_duration", req.LeaseDuration, minLease, maxHold))
}

// Release implements SubscriptionService.Release.
func (b *Broker) Release(ctx context.Context, req *pb.ReleaseRequest) (*pb.ReleaseResponse, error) {
	event := &brokerv1.Release{Consumer: req.Consumer}
	return &pb.ReleaseResponse{}, b.update(ctx, req.Subscription, event, CheckConsumer(req.Consumer))
}

// Disconnect expires a consumer's leases.
func (b *Broker) Disconnect(ctx context.Context, name, consumer string) error {
	return b.update(ctx, name, &brokerv1.Release{Consumer: consumer, Disconnected: true}, CheckConsumer(consumer))
}

// CheckConsumer validates a required consumer name.
func CheckConsumer(name string) error {
	if name == "" {
		return answer.Invalid(answer.InvalidSubscription, "consumer", "is required; give each consumer a unique name")
	}
	return checkText(answer.InvalidSubscription, "consumer", name, maxConsumerBytes)
}

func checkLease(lease uint64) error {
	if lease == 0 {
		return answer.Invalid(answer.InvalidSubscription, "lease", "is required; use the lease from the Pull response")
	}
	return nil
}

func rangesOf(ids []uint64) (queue.Ranges, error) {
	if len(ids) == 0 || len(ids) > MaxBatch || slices.Min(ids) == 0 || slices.Max(ids) > math.MaxInt64 {
		return nil, answer.Invalid(answer.InvalidSubscription, "ack_ids", "must be 1 to %d ids from a Pull response",
			MaxBatch)
	}
	ids = slices.Clone(ids)
	slices.Sort(ids)
	return queue.NewRanges(ids), nil
}
