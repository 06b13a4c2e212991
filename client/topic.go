package client

import (
	"context"
	"crypto/rand"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/internal/defaults"
	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// MaxBatchMessages is the most messages that one call publishes, pulls or acknowledges.
const MaxBatchMessages = 10_000

// topicBatchBytes leaves room for one more message of the largest size in a request.
const topicBatchBytes = 1 << 20

// TopicProducerOptions are the settings of a [TopicProducer].
type TopicProducerOptions struct {
	// GiveUp is how long a request is retried. Default: 1 hour. It must stay below the 24-hour deduplication window.
	GiveUp time.Duration
}

// TopicProducer publishes to a topic. It is safe for concurrent use; only sequential calls are ordered.
type TopicProducer struct {
	api                   messagingv1.TopicServiceClient
	topic                 string
	giveUp                time.Duration
	published, duplicates atomic.Uint64
}

// TopicStats counts the messages that the cluster has confirmed.
type TopicStats struct {
	// Published includes Duplicates, which an earlier call or attempt had stored.
	Published, Duplicates uint64
}

// NewTopicProducer returns a producer for an existing topic. It holds no resources.
func NewTopicProducer(conn grpc.ClientConnInterface, topic string, o TopicProducerOptions) *TopicProducer {
	defaults.Set(&o.GiveUp, time.Hour)
	return &TopicProducer{api: messagingv1.NewTopicServiceClient(conn), topic: topic, giveUp: o.GiveUp}
}

// Publish stores any number of messages once, in order per key, and retries through node failures. For throughput,
// pass many at a time. After an error some may be stored, so messages need ids if you publish them again.
func (p *TopicProducer) Publish(ctx context.Context, messages ...*messagingv1.TopicMessage) error {
	for len(messages) > 0 {
		n := 0
		for size := 0; n < min(len(messages), MaxBatchMessages) && size < topicBatchBytes; n++ {
			size += messages[n].SizeVT()
		}
		req := &messagingv1.PublishRequest{Topic: p.topic, Messages: messages[:n], BatchId: rand.Text()}
		res, err := retryCall(ctx, p.giveUp, p.api.Publish, req)
		if err != nil {
			return err
		}
		p.published.Add(uint64(n))
		p.duplicates.Add(uint64(res.GetDuplicates()))
		messages = messages[n:]
	}
	return nil
}

// Stats returns the totals of all calls.
func (p *TopicProducer) Stats() TopicStats {
	return TopicStats{Published: p.published.Load(), Duplicates: p.duplicates.Load()}
}

func deduplicated(r *messagingv1.PublishRequest) bool {
	lacksID := func(m *messagingv1.TopicMessage) bool { return m.GetId() == "" }
	return r.GetBatchId() != "" || r.GetProducer() != "" || !slices.ContainsFunc(r.GetMessages(), lacksID)
}
