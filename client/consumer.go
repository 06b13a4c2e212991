package client

import (
	"context"
	"crypto/rand"
	"math"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/internal/defaults"
	"github.com/granary-dev/granary/internal/rpcretry"
	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const (
	receiveWait = 20 * time.Second
	// closeTimeout bounds the calls that a consumer makes while it stops.
	closeTimeout = 5 * time.Second
)

// ConsumerOptions are the settings of a [Consumer].
type ConsumerOptions struct {
	// Name must be unique among the subscription's consumers. Default: a random one.
	Name string
	// JSON returns payloads in Message.Json instead of Message.Data, where possible.
	JSON bool
	// ReceiveMax is the most messages that [Consumer.Receive] holds at a time. Use 1 to spread slow jobs evenly over
	// the consumers. Default: 100.
	ReceiveMax int
	// GiveUp is how long a call is retried. Default: until its context ends.
	GiveUp time.Duration
}

// PullOptions select the size of a batch.
type PullOptions struct {
	// Max is at most [MaxBatchMessages]. Default: 100.
	Max int
	// Min is the number of messages to wait for. Default: 1.
	Min int
	// Wait is how long to wait for them, at most 5 minutes.
	Wait time.Duration
}

// Consumer receives the messages of a durable subscription at least once. If its process dies, they go to other
// consumers without waiting for the lease. Use one Consumer per goroutine.
type Consumer struct {
	api          messagingv1.SubscriptionServiceClient
	subscription string
	options      ConsumerOptions
	attached     context.Context // ends with the Attach stream
	detach       context.CancelFunc
}

// NewConsumer returns a consumer that connects at its first pull. Call [Consumer.Close] when done.
func NewConsumer(conn grpc.ClientConnInterface, subscription string, o ConsumerOptions) *Consumer {
	defaults.Set(&o.Name, rand.Text())
	defaults.Set(&o.GiveUp, math.MaxInt64)
	return &Consumer{api: messagingv1.NewSubscriptionServiceClient(conn), subscription: subscription, options: o}
}

// Receive calls handle for each message until ctx ends, and then returns nil. It extends leases and nacks the messages
// for which handle returns an error. It acknowledges the others after each batch, or sooner after 100 ms of work.
func (c *Consumer) Receive(ctx context.Context, handle func(context.Context, *messagingv1.Message) error) error {
	for {
		batch, err := c.Pull(ctx, PullOptions{Max: c.options.ReceiveMax, Wait: receiveWait})
		if err == nil {
			err = batch.process(ctx, handle)
		}
		if rpcretry.Ended(ctx) {
			return nil
		}
		if err != nil && !IsLeaseLost(err) {
			return err
		}
	}
}

// Pull leases a batch, which is empty if nothing arrived in time. When it has to retry, it first releases all of the
// consumer's leases, because the lost response may have held one.
func (c *Consumer) Pull(ctx context.Context, o PullOptions) (*Batch, error) {
	req := &messagingv1.PullRequest{
		Subscription: c.subscription, Consumer: c.options.Name, Json: c.options.JSON,
		MaxMessages: uint32(o.Max), MinMessages: uint32(o.Min), Wait: durationpb.New(o.Wait),
	}
	var res *messagingv1.PullResponse
	pulled := false
	err := retryFor(ctx, c.options.GiveUp, func() error {
		ctx, cancel := context.WithTimeout(ctx, o.Wait+min(c.options.GiveUp, attemptTimeout))
		defer cancel()
		err := c.attach(ctx)
		if err == nil && pulled {
			err = c.release(ctx)
		}
		if err == nil {
			pulled = true
			res, err = c.api.Pull(ctx, req)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return &Batch{Messages: res.GetMessages(), Ordered: res.GetOrdered(),
		consumer: c, lease: res.GetLease(), duration: res.GetLeaseDuration().AsDuration()}, nil
}

// attach opens the stream by which the node notices a disconnect, unless it is open.
func (c *Consumer) attach(ctx context.Context) error {
	if c.attached != nil && c.attached.Err() == nil {
		return nil
	}
	attached, detach := context.WithCancel(context.WithoutCancel(ctx))
	keep := context.AfterFunc(ctx, detach)
	req := &messagingv1.AttachRequest{Subscription: c.subscription, Consumer: c.options.Name}
	stream, err := c.api.Attach(attached, req)
	if err == nil {
		_, err = stream.Recv()
	}
	if !keep() {
		err = status.FromContextError(ctx.Err()).Err()
	}
	if err != nil {
		detach()
		return err
	}
	c.attached, c.detach = attached, detach
	go func() {
		_, _ = stream.Recv()
		detach()
	}()
	return nil
}

func (c *Consumer) release(ctx context.Context) error {
	_, err := c.api.Release(ctx, &messagingv1.ReleaseRequest{Subscription: c.subscription, Consumer: c.options.Name})
	return err
}

// Close returns the consumer's unacknowledged messages without counting a failed attempt.
func (c *Consumer) Close() error {
	if c.attached == nil {
		return nil
	}
	defer c.detach()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.attached), closeTimeout)
	defer cancel()
	c.attached = nil
	return c.release(ctx)
}

// IsLeaseLost reports whether a call failed because the consumer no longer holds the messages, which are redelivered.
func IsLeaseLost(err error) bool {
	if status.Code(err) != codes.FailedPrecondition {
		return false
	}
	reason := reasonOf(err)
	return reason == "LEASE_EXPIRED" || reason == "NOT_LEASED"
}
