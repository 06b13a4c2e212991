package broker

import (
	"context"

	"google.golang.org/protobuf/proto"

	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// PublishTo is like [Broker.Publish], but never writes to a later topic of the same name. If the topic has been
// deleted, the call succeeds and nobody reads the messages. It waits for [Broker.Admit].
func (b *Broker) PublishTo(ctx context.Context, topic *pb.Topic, req *pb.PublishRequest) (*pb.PublishResponse, error) {
	done, err := b.admitProducer(ctx, topic, req)
	if err != nil {
		return nil, err
	}
	defer done()
	return b.publish(ctx, topic, req)
}

func (b *Broker) admitProducer(ctx context.Context, topic *pb.Topic, req *pb.PublishRequest) (done func(), _ error) {
	if b.Admit == nil || len(req.Messages) == 0 {
		return func() {}, nil
	}
	return b.Admit(ctx, KeyPrefix(topic)+req.Producer, len(req.Messages), req.SizeVT())
}

// Advance is like [Broker.PublishTo] for a producer, and stores a position in the same turn unless the producer is past
// it. It returns the producer's last sequence.
func (b *Broker) Advance(
	ctx context.Context, topic *pb.Topic, req *pb.PublishRequest, to *brokerv1.Producer,
) (uint64, error) {
	if err := checkPublish(topic, req, b.clock.Now()); err != nil {
		return 0, err
	}
	done, err := b.admitProducer(ctx, topic, req)
	if err != nil {
		return 0, err
	}
	defer done()
	result, err := b.call(ctx, producerGrain(topic, req.Producer), &brokerv1.Advance{
		Produce: produceEvent(req, pack(topic, req)), Sequence: to.LastSequence, Checkpoint: proto.CloneOf(to.Checkpoint),
	})
	return result.GetId(), err
}

// Position returns what a producer has stored.
func (b *Broker) Position(ctx context.Context, topic *pb.Topic, producer string) (*brokerv1.Producer, error) {
	get, err := b.grains.StartGet(ctx, producerGrain(topic, producer))()
	if err != nil {
		return nil, err
	}
	position := &brokerv1.Producer{}
	return position, position.UnmarshalVT(get.State)
}
