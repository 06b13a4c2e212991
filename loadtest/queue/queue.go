// Package queue loads a topic with producers and consumers, and checks the deliveries against a ledger.
package queue

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/loadtest/driver"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const lease = 5 * time.Second

// Options describe a run. The driver's streams are the producers, and its GiveUp also ends a run whose consumers stall.
type Options struct {
	driver.Options
	// Messages limits publishing, unless it is 0.
	Messages int

	Consumers, Keys, Size int
	Mode                  pb.Mode
	// Backlog starts the consumers after the producers have finished.
	Backlog bool
	// Churn is the fraction of batches that a consumer abandons halfway, by a nack or a disconnect.
	Churn float64
}

// Check validates the options that users set.
func (o Options) Check() error {
	switch {
	case o.For < 0 || o.Messages < 0 || o.Rate < 0:
		return errors.New("the duration, messages and rate must not be negative")
	case min(o.Streams, o.Consumers) < 1 || max(o.Streams, o.Consumers) > 256:
		return errors.New("want 1 to 256 producers and consumers")
	case o.Keys < o.Streams || o.Keys > 10_000_000:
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
	name      string // of the topic and the subscription
	ledger    *ledger
	producers int
	consumers sync.WaitGroup
	restarts  atomic.Int64
	// ctx is that of the producers' and consumers' calls. The first failure aborts it.
	ctx   context.Context
	abort context.CancelCauseFunc
}

// errDrained stops the consumers of a complete run.
var errDrained = errors.New("nothing is left to consume")

// Run publishes until a limit is reached or stop ends, and then consumes what is left. It deletes its topic and
// subscription unless it fails or finds a violation.
func Run(stop context.Context, o Options, publishing func(driver.Progress), draining func(acked, published int),
) (*Report, error) {
	if o.Rate > 0 { // a batch is at most 100 ms of the load
		o.Batch = min(o.Batch, max(1, int(o.Rate/10)))
	}
	r := &run{Options: o, name: fmt.Sprintf("load-%08x", rand.Uint32())}
	if err := r.create(stop); err != nil {
		return nil, err
	}
	r.ledger = newLedger(o.Keys, o.Mode != pb.Mode_MODE_SHARED)
	r.ctx, r.abort = context.WithCancelCause(context.WithoutCancel(stop))
	if !o.Backlog {
		r.startConsumers()
	}
	published := r.publish(stop, publishing)
	if o.Backlog {
		r.startConsumers()
	}
	r.awaitAcks(draining)
	r.abort(errDrained)
	r.consumers.Wait()
	if err := context.Cause(r.ctx); !errors.Is(err, errDrained) {
		return nil, err
	}
	report := r.ledger.close()
	report.Topic, report.Restarts, report.PublishSeconds = r.name, r.restarts.Load(), published
	report.Seconds = max(report.Seconds, published) // a paced batch stands for the time until the next one
	report.Rate = float64(report.Acked) / report.Seconds
	if report.Found == 0 {
		r.remove(context.WithoutCancel(stop))
	}
	return report, nil
}

// awaitAcks returns when everything is acknowledged, or the consumers have failed or stalled.
func (r *run) awaitAcks(progress func(acked, published int)) {
	for before, progressed := 0, time.Now(); time.Since(progressed) < r.GiveUp; {
		published, acked := r.ledger.totals()
		progress(acked, published)
		if acked > before {
			before, progressed = acked, time.Now()
		}
		if acked == published || !retry.Sleep(r.ctx, 100*time.Millisecond) {
			return
		}
	}
}

func (r *run) create(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, r.GiveUp)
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
	ctx, cancel := context.WithTimeout(ctx, r.GiveUp)
	defer cancel()
	subscriptions, topics := pb.NewSubscriptionServiceClient(r.Conns[0]), pb.NewTopicServiceClient(r.Conns[0])
	_, _ = subscriptions.DeleteSubscription(ctx, &pb.DeleteSubscriptionRequest{Subscription: r.name})
	_, _ = topics.DeleteTopic(ctx, &pb.DeleteTopicRequest{Topic: r.name})
}
