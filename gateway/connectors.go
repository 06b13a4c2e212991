package gateway

import (
	"context"
	"net/url"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/internal/broker"
	"github.com/granary-dev/granary/internal/broker/feed"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// Connectors exchange messages with external systems. Only granary.Main provides an implementation, so that this
// package imports none of their client libraries.
type Connectors interface {
	prometheus.Collector
	// Check returns an error if the node may not deliver to a subscription's destination.
	Check(*pb.Subscription) error
	// Sources returns a unique name for each source.
	Sources() []string
	// RunSink and RunSource return when the context ends or an error occurs. The gateway restarts them.
	RunSink(context.Context, *broker.Broker, *pb.Subscription) error
	RunSource(ctx context.Context, b *broker.Broker, name string) error
}

func (g *Gateway) checkConnector(s *pb.Subscription) error {
	if s.GetWebhook() == nil && s.GetKafka() == nil {
		return nil
	}
	if g.opts.Connectors == nil {
		return feed.NoConnectors()
	}
	err := g.opts.Connectors.Check(s)
	if err == nil {
		return nil
	}
	if s.GetKafka() != nil {
		return answer.Invalid(answer.InvalidSubscription, "kafka", "%v", err)
	}
	return answer.Invalid(answer.InvalidSubscription, "webhook", "%v", err)
}

// redactWebhook keeps only the origin of a request's webhook, since the rest may hold a credential.
func redactWebhook(s *pb.Subscription) {
	if w := s.GetWebhook(); w != nil {
		origin := ""
		if u, err := url.Parse(w.Url); err == nil && u.Host != "" {
			origin = u.Scheme + "://" + u.Host
		}
		s.Push = &pb.Subscription_Webhook{Webhook: &pb.Webhook{Url: origin}}
	}
}
