package kafka

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/granary-dev/granary/internal/connector/push"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const (
	sinkBatch      = 1000
	requestTimeout = 15 * time.Second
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

// RunSink writes a subscription's messages to Kafka until ctx ends or the queue fails.
func (c *Cluster) RunSink(ctx context.Context, q push.Queue, sub *pb.Subscription) error {
	client, err := c.connect(kgo.WithContext(ctx), kgo.DefaultProduceTopic(sub.GetKafka().GetTopic()),
		kgo.RecordDeliveryTimeout(requestTimeout), kgo.AllowIdempotentProduceCancellation())
	if err != nil {
		return err
	}
	defer client.Close()
	deliver := func(ctx context.Context, messages []*pb.Message) map[int]push.Failure {
		records, index := make([]*kgo.Record, len(messages)), map[*kgo.Record]int{}
		for i, m := range messages {
			records[i] = recordOf(m)
			index[records[i]] = i
		}
		failures := map[int]push.Failure{}
		for _, r := range client.ProduceSync(ctx, records...) {
			if r.Err != nil {
				failures[index[r.Record]] = push.Failure{Reason: r.Err.Error()}
			}
		}
		return failures
	}
	return push.Run(ctx, q, sub.GetName(), push.Sink{BatchSize: sinkBatch, Deliver: deliver})
}
