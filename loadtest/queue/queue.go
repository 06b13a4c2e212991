// Package queue loads a topic with producers and consumers, and checks the deliveries against a ledger.
package queue

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/client"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const lease = 5 * time.Second

// Options describe a run.
type Options struct {
	Conns []grpc.ClientConnInterface
	// For, Messages and Rate limit publishing, unless they are 0.
	For            time.Duration
	Messages, Rate int

	Producers, Consumers, Keys, Batch, Size int
	Mode                                    pb.Mode
	// Backlog starts the consumers after the producers have finished.
	Backlog bool
	// Churn is the fraction of batches that a consumer abandons halfway, by a nack or a disconnect.
	Churn float64
	// Timeout ends a run that makes no progress.
	Timeout  time.Duration
	Progress func(published, acked int)
}

// Check validates the options that users set.
func (o Options) Check() error {
	switch {
	case o.For < 0 || o.Messages < 0 || o.Rate < 0:
		return errors.New("the duration, messages and rate must not be negative")
	case min(o.Producers, o.Consumers) < 1 || max(o.Producers, o.Consumers) > 256:
		return errors.New("want 1 to 256 producers and consumers")
	case o.Keys < o.Producers || o.Keys > 10_000_000:
		return errors.New("want at least one key per producer, and at most 10,000,000")
	case o.Batch < 1 || o.Batch > client.MaxBatchMessages:
		return fmt.Errorf("want a batch of 1 to %d messages", client.MaxBatchMessages)
	case o.Size < headerBytes || o.Size > 1_000_000 || o.Size*o.Batch > 64<<20:
		return fmt.Errorf("want a size of %d to 1,000,000 bytes, and at most 64 MiB per batch", headerBytes)
	case !(o.Churn >= 0 && o.Churn < 1):
		return errors.New("churn must be at least 0 and less than 1")
	}
	return nil
}

// Report is the result of a run. Violations describes the first few of those Found.
type Report struct {
	Topic          string   `json:"topic"`
	Published      int      `json:"published"`
	Acked          int      `json:"acked"`
	Redelivered    int      `json:"redelivered"`
	Restarts       int64    `json:"restarts"`
	Seconds        float64  `json:"seconds"`
	PublishSeconds float64  `json:"publish_seconds"`
	Rate           float64  `json:"messages_per_second"`
	P50            float64  `json:"p50_ms"`
	P99            float64  `json:"p99_ms"`
	Found          int      `json:"found"`
	Violations     []string `json:"violations,omitempty"`
}

type run struct {
	Options
	name              string // of the topic and the subscription
	ledger            *ledger
	limiter           *rate.Limiter
	claimed, restarts atomic.Int64
}

// Run publishes until a limit is reached or stop ends, and then consumes what is left. It deletes its topic and
// subscription unless it fails or finds a violation.
func Run(stop context.Context, o Options) (*Report, error) {
	r := &run{Options: o, name: fmt.Sprintf("load-%08x", rand.Uint32())}
	if err := r.create(stop); err != nil {
		return nil, err
	}
	r.ledger = newLedger(o.Keys, o.Mode != pb.Mode_MODE_SHARED)
	r.limiter = newLimiter(o, r.ledger.start)
	r.Batch = r.limiter.Burst()
	ctx, finish := context.WithCancel(context.WithoutCancel(stop))
	defer finish()
	all, ctx := errgroup.WithContext(ctx)
	published := make(chan struct{})
	var publishing time.Duration
	all.Go(func() error {
		defer close(published)
		err := r.publish(ctx, stop)
		publishing = time.Since(r.ledger.start)
		return err
	})
	for i := range o.Consumers {
		all.Go(func() (err error) {
			if o.Backlog {
				<-published
			}
			for ; err == nil && ctx.Err() == nil; i++ {
				err = r.consume(ctx, o.Conns[i%len(o.Conns)])
			}
			return err
		})
	}
	r.awaitAcks(ctx, published)
	finish()
	if err := all.Wait(); err != nil {
		return nil, err
	}
	report := r.ledger.close()
	report.Topic, report.Restarts, report.PublishSeconds = r.name, r.restarts.Load(), publishing.Seconds()
	if report.Found == 0 {
		r.remove(context.WithoutCancel(stop))
	}
	return report, nil
}

// newLimiter returns a limiter whose burst is the batch size. It starts empty, so that no run exceeds the rate.
func newLimiter(o Options, start time.Time) *rate.Limiter {
	if o.Rate == 0 {
		return rate.NewLimiter(rate.Inf, o.Batch)
	}
	l := rate.NewLimiter(rate.Limit(o.Rate), min(o.Batch, max(1, o.Rate/10)))
	l.AllowN(start, l.Burst())
	return l
}

// awaitAcks returns after publishing, when everything is acknowledged or the consumers have stalled.
func (r *run) awaitAcks(ctx context.Context, publishing <-chan struct{}) {
	for before, progressed := 0, time.Now(); ctx.Err() == nil; {
		select {
		case <-publishing:
			publishing, progressed = nil, time.Now()
		case <-time.After(100 * time.Millisecond):
		}
		published, acked := r.ledger.totals()
		r.Progress(published, acked)
		if acked > before {
			before, progressed = acked, time.Now()
		}
		if publishing == nil && (acked == published || time.Since(progressed) > r.Timeout) {
			return
		}
	}
}

func (r *run) create(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	topic := &pb.Topic{Name: r.name, Retention: pb.Retention_RETENTION_UNTIL_ACKED}
	if _, err := pb.NewTopicServiceClient(r.Conns[0]).CreateTopic(ctx, &pb.CreateTopicRequest{Topic: topic}); err != nil {
		return err
	}
	_, err := pb.NewSubscriptionServiceClient(r.Conns[0]).CreateSubscription(ctx, &pb.CreateSubscriptionRequest{
		Subscription: &pb.Subscription{Name: r.name, Stream: r.name, Mode: r.Mode, LeaseDuration: durationpb.New(lease)},
	})
	return err
}

// remove ignores errors, because a leftover topic does not invalidate the report.
func (r *run) remove(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	subscriptions, topics := pb.NewSubscriptionServiceClient(r.Conns[0]), pb.NewTopicServiceClient(r.Conns[0])
	_, _ = subscriptions.DeleteSubscription(ctx, &pb.DeleteSubscriptionRequest{Subscription: r.name})
	_, _ = topics.DeleteTopic(ctx, &pb.DeleteTopicRequest{Topic: r.name})
}
