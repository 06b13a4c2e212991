package broker

import (
	"context"
	"fmt"
	"maps"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/system/queue"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// deadLetterHops leaves room for the send to the topic within the limit of 64 hops.
const deadLetterHops = 63

const subscriptionHeader = "dead-letter-subscription"

// DeadLetterName returns the default dead-letter topic of a subscription or view. It is a valid name, and not that of
// the source, whose reader would get its own dead letters for ever.
func DeadLetterName(reader, source string) string {
	name := fmt.Sprintf("%.123s.dead", reader)
	if name == source {
		return fmt.Sprintf("%.117s.dead2", reader)
	}
	return name
}

// deadLetterTopic returns the topic for the dead letters of a view, or of a subscription that names none. The first
// dead letter creates it.
func (b *Broker) deadLetterTopic(ctx context.Context, reader, source string) (*pb.Topic, error) {
	name := DeadLetterName(reader, source)
	topic, _, err := b.ensureTopic(ctx, name)
	if compacted(topic) {
		return nil, errorOf(&brokerv1.Result{Reason: queue.NameTaken,
			Message: fmt.Sprintf("topic %q keeps one message per key, so it would lose dead letters; delete it", name)})
	}
	return topic, err
}

// ensureTopic returns a topic, which it creates with the default settings if necessary.
func (b *Broker) ensureTopic(ctx context.Context, name string) (_ *pb.Topic, existed bool, _ error) {
	topic, err := b.Topic(ctx, name)
	if err == nil || answer.Of(err).Reason != queue.UnknownTopic {
		return topic, true, err
	}
	created, err := b.CreateTopic(ctx, &pb.CreateTopicRequest{Topic: &pb.Topic{Name: name}})
	return created.GetTopic(), created.GetExisted(), err
}

// deadLetter is for a subscription that names its dead-letter topic.
func (r *reader) deadLetter(d delivery, attempts uint32, reason string) forward {
	return r.deadLetterTo(r.config.DeadLetters, d, attempts, reason)
}

func (r *reader) deadLetterTo(topic *pb.Topic, d delivery, attempts uint32, reason string) forward {
	headers := map[string]string{}
	maps.Copy(headers, d.Headers)
	headers["dead-letter-id"], headers[subscriptionHeader] = d.Id, r.config.Settings.Name
	headers["dead-letter-attempts"], headers["dead-letter-reason"] = fmt.Sprint(attempts), reason
	letter := newRecord{grain: topicGrain(topic, partitionOf(topic, d.Key))}
	letter.add(&pb.Message{
		Key: d.Key, Data: d.Data, Headers: headers, Type: d.Type, Grain: d.Grain, Tombstone: d.Tombstone,
		Redacted: d.Redacted,
	})
	return forward{&brokerv1.Forward{
		AckId: d.AckId, Envelope: letter.envelope(), DeadLetter: true, RelayedHops: min(d.hops, deadLetterHops),
	}, d.eventTime}
}
