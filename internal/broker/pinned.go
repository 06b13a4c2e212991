package broker

import (
	"context"

	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// PublishTo is like [Broker.Publish], but never writes to a later topic of the same name. If the topic has been
// deleted, the call succeeds and nobody reads the messages. It waits for [Broker.Admit].
func (b *Broker) PublishTo(ctx context.Context, topic *pb.Topic, req *pb.PublishRequest) (*pb.PublishResponse, error) {
	if b.Admit != nil && len(req.Messages) > 0 {
		done, err := b.Admit(ctx, KeyPrefix(topic)+req.Producer, len(req.Messages), req.SizeVT())
		if err != nil {
			return nil, err
		}
		defer done()
	}
	return b.publish(ctx, topic, req)
}
