// Package push delivers a subscription's messages to an external system, at least once.
package push

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/internal/retry"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// Batches is the number of batches in flight, if all are full.
const Batches = 4

const (
	// All nodes use one consumer name, so that a node that takes over can release its predecessor's leases.
	consumer = "granary-connector"
	pullWait = time.Minute
	maxDelay = 12 * time.Hour
	maxPause = time.Minute
)

// Queue is the part of the broker that a sink consumes from.
type Queue interface {
	Pull(context.Context, *pb.PullRequest) (*pb.PullResponse, error)
	Ack(context.Context, *pb.AckRequest) (*pb.AckResponse, error)
	Nack(context.Context, *pb.NackRequest) (*pb.NackResponse, error)
	Extend(context.Context, *pb.ExtendRequest) (*pb.ExtendResponse, error)
	Release(context.Context, *pb.ReleaseRequest) (*pb.ReleaseResponse, error)
	Pause(context.Context, *pb.NackRequest) error
	Paused(ctx context.Context, subscription string) (reason string, _ error)
}

// Sink is a destination.
type Sink struct {
	BatchSize uint32
	// PerKey calls Deliver concurrently for each key of a batch, so that a slow key does not delay the others.
	PerKey bool
	// Deliver returns the failures by index. In an ordered batch, a failure covers the later messages of its key.
	Deliver func(context.Context, []*pb.Message) map[int]Failure
}

// maxParts returns the most calls of Deliver that a batch needs.
func (s Sink) maxParts() int64 {
	if s.PerKey {
		return int64(s.BatchSize)
	}
	return 1
}

// Failure is a failed attempt.
type Failure struct {
	// Reason is shown to users and must contain no secret.
	Reason string
	// RetryAfter replaces the subscription's backoff, and also pauses the subscription for up to a minute.
	RetryAfter time.Duration
	// Gone pauses the subscription until an operator resumes it, and counts no attempt.
	Gone bool
}

type pusher struct {
	Sink
	queue        Queue
	subscription string
	slots        *semaphore.Weighted // one per call of Deliver
	pausedUntil  atomic.Pointer[time.Time]
	health       *health
	sawGone      atomic.Bool // since the last report
}

// Run delivers messages until ctx ends or a call to the queue fails.
func Run(ctx context.Context, q Queue, settings *pb.Subscription, sink Sink, m Monitor) error {
	subscription := settings.GetName()
	if _, err := q.Release(ctx, &pb.ReleaseRequest{Subscription: subscription, Consumer: consumer}); err != nil {
		return err
	}
	p := &pusher{Sink: sink, queue: q, subscription: subscription, slots: semaphore.NewWeighted(Batches * sink.maxParts())}
	p.health = &health{Monitor: m, settings: settings, streaks: map[string]streak{}}
	p.health.count("delivered", 0)
	p.health.count("failed", 0)
	defer m.Deliveries.DeletePartialMatch(prometheus.Labels{"subscription": subscription})
	all, ctx := errgroup.WithContext(ctx)
	all.Go(func() error { return p.report(ctx) })
	all.Go(func() error {
		for p.slots.Acquire(ctx, sink.maxParts()) == nil {
			batch, err := q.Pull(ctx, &pb.PullRequest{Subscription: subscription, Consumer: consumer,
				MaxMessages: sink.BatchSize, Wait: durationpb.New(pullWait), Json: true})
			if err != nil {
				return err
			}
			parts := p.split(batch)
			if p.slots.Release(sink.maxParts() - int64(len(parts))); len(parts) > 0 {
				all.Go(func() error { return p.process(ctx, batch, parts) })
			}
		}
		return ctx.Err()
	})
	return all.Wait()
}

// process frees one slot for each part that ends, so that a slow key occupies only its own.
func (p *pusher) process(ctx context.Context, batch *pb.PullResponse, parts map[lane][]*pb.Message) error {
	var deliveries errgroup.Group
	var keeper sync.WaitGroup
	held, release := context.WithCancelCause(ctx)
	keeper.Go(func() { release(p.keepAlive(held, batch)) })
	if until := p.pausedUntil.Load(); until != nil {
		retry.Sleep(held, time.Until(*until))
	}
	for _, part := range parts {
		deliveries.Go(func() error {
			defer p.slots.Release(1)
			failures := p.Deliver(held, part)
			if held.Err() != nil {
				return context.Cause(held)
			}
			return p.settle(ctx, batch, part, failures)
		})
	}
	err := deliveries.Wait()
	release(nil)
	keeper.Wait()
	return err
}

func (p *pusher) keepAlive(ctx context.Context, batch *pb.PullResponse) (err error) {
	for tick := time.Tick(batch.GetLeaseDuration().AsDuration() / 3); err == nil; {
		select {
		case <-ctx.Done():
			err = ctx.Err()
		case <-tick:
			_, err = p.queue.Extend(ctx, &pb.ExtendRequest{Subscription: p.subscription, Lease: batch.GetLease()})
		}
	}
	return err
}

// lane is equal for messages that must stay in order.
type lane struct{ grain, key, id string }

func laneOf(batch *pb.PullResponse, m *pb.Message) lane {
	if batch.GetOrdered() && m.GetKey() != "" {
		return lane{grain: m.GetGrain(), key: m.GetKey()}
	}
	return lane{id: m.GetId()}
}

func (p *pusher) split(batch *pb.PullResponse) map[lane][]*pb.Message {
	parts := map[lane][]*pb.Message{}
	for _, m := range batch.GetMessages() {
		var l lane
		if p.PerKey {
			l = laneOf(batch, m)
		}
		parts[l] = append(parts[l], m)
	}
	return parts
}

func (p *pusher) settle(ctx context.Context, batch *pb.PullResponse, part []*pb.Message, failed map[int]Failure) error {
	ack := &pb.AckRequest{Subscription: p.subscription, Lease: batch.GetLease()}
	nacks, blocked := map[Failure][]uint64{}, map[lane]Failure{}
	var delivered []*pb.Message
	for i, m := range part {
		earlier, isBlocked := blocked[laneOf(batch, m)]
		switch f, isFailed := failed[i]; {
		case earlier.Gone:
			nacks[earlier] = append(nacks[earlier], m.GetAckId())
		case isBlocked: // the nack returns it
		case isFailed:
			if nacks[f], blocked[laneOf(batch, m)] = append(nacks[f], m.GetAckId()), f; !f.Gone {
				p.health.failed(m, f)
			}
		default:
			ack.AckIds, delivered = append(ack.AckIds, m.GetAckId()), append(delivered, m)
		}
	}
	if p.health.delivered(delivered); len(ack.AckIds) > 0 {
		if _, err := p.queue.Ack(ctx, ack); err != nil {
			return err
		}
	}
	for f, ids := range nacks {
		if err := p.fail(ctx, f, &pb.NackRequest{Subscription: p.subscription, Lease: batch.GetLease(), AckIds: ids,
			Reason: strings.ToValidUTF8(f.Reason, "?")}); err != nil {
			return err
		}
	}
	return nil
}

func (p *pusher) fail(ctx context.Context, f Failure, nack *pb.NackRequest) error {
	if f.Gone {
		p.health.count("paused", 1)
		defer p.sawGone.Store(true)
		return p.queue.Pause(ctx, nack)
	}
	if f.RetryAfter > 0 {
		nack.Delay = durationpb.New(min(f.RetryAfter, maxDelay))
		p.pausedUntil.Store(new(time.Now().Add(min(f.RetryAfter, maxPause))))
	}
	_, err := p.queue.Nack(ctx, nack)
	return err
}
