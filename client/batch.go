package client

import (
	"context"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// ackInterval limits the finished work that is repeated if a consumer crashes within a batch.
const ackInterval = 100 * time.Millisecond

// Batch is a set of messages under one lease. Its methods are safe for concurrent use.
type Batch struct {
	Messages []*messagingv1.Message
	// Ordered means that a nack also returns the later messages of the same grain and key. Skip those.
	Ordered bool

	consumer *Consumer
	lease    uint64
	duration time.Duration
}

// Ack acknowledges messages of the batch. Once it returns nil, they are never delivered again.
func (b *Batch) Ack(ctx context.Context, messages ...*messagingv1.Message) error {
	if len(messages) == 0 {
		return nil
	}
	c := b.consumer
	_, err := retryCall(ctx, c.options.GiveUp, c.api.Ack,
		&messagingv1.AckRequest{Subscription: c.subscription, Lease: b.lease, AckIds: ackIDs(messages)})
	return err
}

// Nack returns messages for another attempt after delay, or after the subscription's backoff if delay is 0.
func (b *Batch) Nack(ctx context.Context, reason string, delay time.Duration, messages ...*messagingv1.Message) error {
	if len(messages) == 0 {
		return nil
	}
	c := b.consumer
	req := &messagingv1.NackRequest{
		Subscription: c.subscription, Lease: b.lease, AckIds: ackIDs(messages), Reason: strings.ToValidUTF8(reason, "?"),
	}
	if delay != 0 {
		req.Delay = durationpb.New(delay)
	}
	_, err := retryCall(ctx, c.options.GiveUp, c.api.Nack, req)
	return err
}

// Extend makes the lease expire d from now.
func (b *Batch) Extend(ctx context.Context, d time.Duration) error {
	c := b.consumer
	_, err := retryCall(ctx, c.options.GiveUp, c.api.Extend,
		&messagingv1.ExtendRequest{Subscription: c.subscription, Lease: b.lease, LeaseDuration: durationpb.New(d)})
	return err
}

// KeepAlive extends the lease until stop is called. The returned context ends if the lease is lost.
func (b *Batch) KeepAlive(ctx context.Context) (held context.Context, stop func()) {
	held, cancel := context.WithCancelCause(ctx)
	go func() {
		for tick := time.Tick(b.duration / 3); held.Err() == nil; {
			select {
			case <-held.Done():
			case <-tick:
				if err := b.Extend(held, b.duration); err != nil {
					cancel(err)
				}
			}
		}
	}()
	return held, func() { cancel(nil) }
}

func (b *Batch) process(ctx context.Context, handle func(context.Context, *messagingv1.Message) error) error {
	held, stop := b.KeepAlive(ctx)
	defer stop()
	// Finished work is acknowledged even if ctx ends.
	finishing, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(closeTimeout, cancel) })()

	var handled []*messagingv1.Message
	returned, acked := map[[2]string]bool{}, time.Now()
	for _, m := range b.Messages {
		if time.Since(acked) >= ackInterval {
			if err := b.Ack(finishing, handled...); err != nil {
				return err
			}
			handled, acked = nil, time.Now()
		}
		key := [2]string{m.GetGrain(), m.GetKey()}
		if returned[key] || held.Err() != nil {
			continue
		}
		if err := handle(held, m); err == nil {
			handled = append(handled, m)
		} else if held.Err() == nil {
			returned[key] = b.Ordered && m.GetKey() != ""
			if err := b.Nack(finishing, err.Error(), 0, m); err != nil && !IsLeaseLost(err) {
				return err
			}
		}
	}
	return b.Ack(finishing, handled...)
}

func ackIDs(messages []*messagingv1.Message) []uint64 {
	ids := make([]uint64, len(messages))
	for i, m := range messages {
		ids[i] = m.GetAckId()
	}
	return ids
}
