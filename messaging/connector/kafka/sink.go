package kafka

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/granary-dev/granary/messaging/connector/push"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const (
	sinkBatch      = 1000
	requestTimeout = 15 * time.Second
	// defaultBatchBytes is below Kafka's default max.message.bytes.
	defaultBatchBytes = 1_000_000
	// clientBatchBytes keeps the client from splitting or refusing what the sink has put together.
	clientBatchBytes = 4 << 20
	recordOverhead   = 32
)

// Check returns an error if this node cannot run a sink. It makes no connection.
func (c *Cluster) Check(sink *pb.KafkaSink) error {
	if c.options == nil {
		return errNoBrokers
	}
	if !validTopic.MatchString(sink.GetTopic()) {
		return errTopicName
	}
	return nil
}

// sink writes to one Kafka topic. Kafka's max.message.bytes limits a record batch, and reading that setting needs a
// permission that producers often lack, so the sink learns the limit from refusals.
type sink struct {
	ordered    bool
	batchBytes atomic.Int64
	// idle holds the clients that no delivery uses. A shared client would merge the batches of several.
	idle chan *kgo.Client
}

// RunSink writes a subscription's messages to Kafka until ctx ends or the queue fails.
func (c *Cluster) RunSink(ctx context.Context, q push.Queue, sub *pb.Subscription, m push.Monitor) error {
	s := &sink{ordered: sub.GetMode() != pb.Mode_MODE_SHARED, idle: make(chan *kgo.Client, push.Batches)}
	s.batchBytes.Store(defaultBatchBytes)
	for range cap(s.idle) {
		client, err := c.connect(kgo.WithContext(ctx), kgo.DefaultProduceTopic(sub.GetKafka().GetTopic()),
			kgo.RecordDeliveryTimeout(requestTimeout), kgo.AllowIdempotentProduceCancellation(), kgo.ManualFlushing(),
			kgo.ProducerBatchMaxBytes(clientBatchBytes))
		if err != nil {
			return err
		}
		defer client.Close()
		s.idle <- client
	}
	return push.Run(ctx, q, sub, push.Sink{BatchSize: sinkBatch, Deliver: s.deliver}, m)
}

// lane is equal for messages that must stay in order.
type lane struct {
	grain, key string
	index      int
}

func (s *sink) laneOf(messages []*pb.Message, i int) lane {
	if m := messages[i]; s.ordered && m.GetKey() != "" {
		return lane{grain: m.GetGrain(), key: m.GetKey()}
	}
	return lane{index: i}
}

// deliver writes one batch at a time, and none of a key's messages after one that has failed.
func (s *sink) deliver(ctx context.Context, messages []*pb.Message) map[int]push.Failure {
	client := <-s.idle
	defer func() { s.idle <- client }()
	failures, failed := map[int]push.Failure{}, map[lane]bool{}
	pending := make([]int, len(messages))
	for i := range pending {
		pending[i] = i
	}
	for len(pending) > 0 && ctx.Err() == nil {
		var records []*kgo.Record
		var size int64
		for _, i := range pending {
			r := recordOf(messages[i])
			if len(records) > 0 && size+sizeOf(r) > s.batchBytes.Load() {
				break
			}
			records, size = append(records, r), size+sizeOf(r)
		}
		var next []int
		repeated := map[lane]bool{}
		for n, err := range produce(ctx, client, records) {
			i := pending[n]
			switch l := s.laneOf(messages, i); {
			case failed[l]:
			case repeated[l] || len(records) > 1 && tooLarge(err):
				next, repeated[l] = append(next, i), true
			case err != nil:
				failures[i], failed[l] = push.Failure{Reason: err.Error()}, true
			}
		}
		if len(next) > 0 {
			s.batchBytes.Store(min(s.batchBytes.Load(), size/2))
		}
		for _, i := range pending[len(records):] {
			if !failed[s.laneOf(messages, i)] {
				next = append(next, i)
			}
		}
		pending = next
	}
	return failures
}

func tooLarge(err error) bool {
	return errors.Is(err, kerr.MessageTooLarge) || errors.Is(err, kerr.RecordListTooLarge)
}

func sizeOf(r *kgo.Record) int64 {
	size := recordOverhead + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += len(h.Key) + len(h.Value) + 4
	}
	return int64(size)
}

// produce returns each record's error. The records of a partition form one batch, which succeeds or fails as a whole.
func produce(ctx context.Context, client *kgo.Client, records []*kgo.Record) []error {
	errs, done := make([]error, len(records)), make(chan struct{}, len(records))
	for i, r := range records {
		client.Produce(ctx, r, func(_ *kgo.Record, err error) {
			errs[i] = err
			done <- struct{}{}
		})
	}
	if err := client.Flush(ctx); err != nil { // ctx has ended, and so does the sink
		return slices.Repeat([]error{err}, len(records))
	}
	for range records {
		<-done
	}
	return errs
}
