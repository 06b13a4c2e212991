package queue

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const (
	// DefaultPartitions is the number of partitions of a topic that does not choose one.
	DefaultPartitions = 8
	// maxNames limits the topics, and separately the subscriptions.
	maxNames = 1000
)

var registryKind = grains.Kind[*brokerv1.Registry]{
	Name: RegistryKind, Version: 1, Doc: "the names of topics and subscriptions",
	Handlers: grains.Handlers[*brokerv1.Registry]{
		replying(createTopic), replying(deleteTopic), replying(register), replying(unregister),
	},
}

type named interface{ GetName() string }

func search[T named](list []T, name string) (int, bool) {
	return slices.BinarySearchFunc(list, name, func(v T, name string) int { return cmp.Compare(v.GetName(), name) })
}

// Find returns the topic or registration with a name, or nil.
func Find[T named](list []T, name string) (found T) {
	if i, ok := search(list, name); ok {
		found = list[i]
	}
	return found
}

func createTopic(_ *grains.Turn, r *brokerv1.Registry, e *pb.Topic) *brokerv1.Result {
	topic := proto.CloneOf(e)
	i, exists := search(r.Topics, topic.Name)
	switch {
	case exists:
		if topic.Id = r.Topics[i].Id; !proto.Equal(topic, r.Topics[i]) {
			return failure(NameTaken, "topic %q already exists with other settings", topic.Name)
		}
	case len(r.Topics) >= maxNames:
		return failure(RegistryFull, "the cluster already has %d topics; delete one first", maxNames)
	default:
		r.LastId++
		topic.Id = r.LastId
		r.Topics = slices.Insert(r.Topics, i, topic)
	}
	return &brokerv1.Result{Id: topic.Id, Existed: exists}
}

func deleteTopic(_ *grains.Turn, r *brokerv1.Registry, e *pb.DeleteTopicRequest) *brokerv1.Result {
	i, exists := search(r.Topics, e.Topic)
	if !exists {
		return NoTopic(e.Topic)
	}
	for _, s := range r.Subscriptions {
		if s.Stream == e.Topic || s.DeadLetterTopic == e.Topic {
			return failure(TopicInUse, "subscription %q uses topic %q; delete it first", s.Name, e.Topic)
		}
	}
	r.Topics = slices.Delete(r.Topics, i, i+1)
	return &brokerv1.Result{}
}

// register leaves the reply to the subscription's grain, so that the caller can use it at once.
func register(t *grains.Turn, r *brokerv1.Registry, e *brokerv1.Register) *brokerv1.Result {
	s := e.Settings
	config := &brokerv1.Config{Settings: s}
	if e.FromTopic {
		if config.Topic = Find(r.Topics, s.Stream); config.Topic == nil {
			return NoTopic(s.Stream)
		}
	}
	if Find(r.Topics, s.DeadLetterTopic).GetRetention() == pb.Retention_RETENTION_LATEST_PER_KEY {
		return failure(NameTaken, "topic %q keeps one message per key; choose another dead-letter topic", s.DeadLetterTopic)
	}
	i, exists := search(r.Subscriptions, s.Name)
	if !exists {
		if len(r.Subscriptions) >= maxNames {
			return failure(RegistryFull, "the cluster already has %d subscriptions; delete one first", maxNames)
		}
		if s.DeadLetterTopic != "" && Find(r.Topics, s.DeadLetterTopic) == nil {
			topic := &pb.Topic{Name: s.DeadLetterTopic, Retention: pb.Retention_RETENTION_AGE, Partitions: DefaultPartitions}
			if result := createTopic(t, r, topic); result.Reason != "" {
				return result
			}
		}
		r.LastId++
		r.Subscriptions = slices.Insert(r.Subscriptions, i, &brokerv1.Registration{
			Name: s.Name, Id: r.LastId, Stream: s.Stream, DeadLetterTopic: s.DeadLetterTopic, Push: s.Push != nil,
		})
	}
	config.Id, config.DeadLetters = r.Subscriptions[i].Id, Find(r.Topics, s.DeadLetterTopic)
	t.Send(SubscriptionKind+"/"+s.Name, &brokerv1.Configure{Config: config, Start: e.Start, Token: t.Defer()})
	return nil
}

func unregister(t *grains.Turn, r *brokerv1.Registry, e *pb.DeleteSubscriptionRequest) *brokerv1.Result {
	i, exists := search(r.Subscriptions, e.Subscription)
	if !exists {
		return NoSubscription(e.Subscription)
	}
	r.Subscriptions = slices.Delete(r.Subscriptions, i, i+1)
	t.Send(SubscriptionKind+"/"+e.Subscription, &brokerv1.Configure{Token: t.Defer()})
	return nil
}
