// Package connector runs a node's share of the webhooks, Kafka sinks and Kafka sources. Connectors keep no state of
// their own, so any node can take one over, and two may briefly run the same one.
package connector

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/messaging/broker"
	"github.com/granary-dev/granary/messaging/connector/endpoint"
	"github.com/granary-dev/granary/messaging/connector/kafka"
	"github.com/granary-dev/granary/messaging/connector/push"
	"github.com/granary-dev/granary/messaging/connector/webhook"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// Set holds the connectors that the operator configured.
type Set struct {
	*push.Metrics
	webhooks *webhook.Sender
	kafka    *kafka.Cluster
	sources  map[string]kafka.Source
	log      *slog.Logger
}

// Check returns an error if this node cannot deliver to the subscription's destination.
func (s *Set) Check(sub *pb.Subscription) error {
	if sub.GetKafka() != nil {
		return s.kafka.Check(sub.GetKafka())
	}
	return s.webhooks.Check(sub.GetWebhook())
}

// Endpoints returns the client for the HTTP requests of actors.
func (s *Set) Endpoints() endpoint.Client { return s.webhooks }

// RunSink delivers a subscription's messages.
func (s *Set) RunSink(ctx context.Context, b *broker.Broker, sub *pb.Subscription) error {
	if sub.GetKafka() != nil {
		return s.kafka.RunSink(ctx, pinned{b, sub}, sub, s.monitor(b, sub.GetName()))
	}
	return s.webhooks.Run(ctx, pinned{b, sub}, sub, s.monitor(b, sub.GetName()))
}

// pinned keeps the messages of a recreated subscription from its predecessor's destination.
type pinned struct {
	*broker.Broker
	settings *pb.Subscription
}

func (p pinned) Pull(ctx context.Context, req *pb.PullRequest) (*pb.PullResponse, error) {
	return p.PullIf(ctx, req, func(current *pb.Subscription) error {
		if !proto.Equal(current, p.settings) {
			return errors.New("the subscription was recreated with other settings")
		}
		return nil
	})
}

// Sources returns the names of the Kafka sources, which no subscription can have.
func (s *Set) Sources() []string { return slices.Collect(maps.Keys(s.sources)) }

// RunSource copies the records of a Kafka source.
func (s *Set) RunSource(ctx context.Context, b *broker.Broker, name string) error {
	return s.kafka.RunSource(ctx, s.sources[name], b, s.monitor(b, name))
}

func (s *Set) monitor(b *broker.Broker, name string) push.Monitor {
	return push.Monitor{Metrics: s.Metrics, Log: s.log.With("name", name), Problems: b.Problems}
}
