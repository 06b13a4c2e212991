package gateway

import (
	"cmp"
	"context"

	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/internal/auth"
	"github.com/granary-dev/granary/internal/broker"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const (
	topics        = "/granary.messaging.v1.TopicService/"
	subscriptions = "/granary.messaging.v1.SubscriptionService/"
)

var (
	publishTopic = access{action: auth.Publish, target: streamTarget}
	adminStream  = access{action: auth.Admin, target: streamTarget}
	// The scope of these is the subscription's stream, which the handler looks up.
	consume           = access{action: auth.Read, perEvent: true}
	adminSubscription = access{action: auth.Admin, perEvent: true}
)

// messagingMethods continues the table of methods.
var messagingMethods = []method{
	unary(topics+"CreateTopic", "CreateTopic", brokered((*broker.Broker).CreateTopic)).needs(adminStream),
	unary(topics+"ListTopics", "ListTopics", brokered((*broker.Broker).ListTopics)).needs(anyRole),
	unary(topics+"DeleteTopic", "DeleteTopic", brokered((*broker.Broker).DeleteTopic)).needs(adminStream),
	customUnary(topics+"Publish", "PublishMessages", (*Gateway).publishMessages).needs(publishTopic),

	unary(subscriptions+"CreateSubscription", "CreateSubscription", (*Gateway).createSubscription).needs(adminStream),
	unary(subscriptions+"ListSubscriptions", "ListSubscriptions", (*Gateway).listSubscriptions).needs(consume),
	unary(subscriptions+"Pull", "Pull", (*Gateway).pull).needs(consume),
	serverStream(subscriptions+"Attach", "Attach", (*Gateway).attachConsumer).needs(consume).
		overHTTP1("call Release before the consumer exits"),
	onSubscription("DeleteSubscription", adminSubscription, (*broker.Broker).DeleteSubscription),
	onSubscription("Seek", adminSubscription, (*broker.Broker).Seek).withoutRetries(),
	onSubscription("Resume", adminSubscription, (*broker.Broker).Resume),
	onSubscription("GetSubscription", consume, (*broker.Broker).GetSubscription),
	onSubscription("Ack", consume, (*broker.Broker).Ack),
	onSubscription("Nack", consume, (*broker.Broker).Nack),
	onSubscription("Extend", consume, (*broker.Broker).Extend),
	onSubscription("Release", consume, (*broker.Broker).Release),
}

func streamTarget(req any) target {
	switch r := req.(type) {
	case *pb.CreateTopicRequest:
		return target{stream: r.Topic.GetName()}
	case *pb.CreateSubscriptionRequest:
		return target{stream: r.Subscription.GetStream()}
	}
	return target{stream: req.(interface{ GetTopic() string }).GetTopic()}
}

type brokerMethod[Req, Res any] = func(*broker.Broker, context.Context, *Req) (*Res, error)

// brokered makes a stopping gateway wait for the call.
func brokered[Req, Res any](f brokerMethod[Req, Res]) handler[*Req, Res] {
	return func(g *Gateway, ctx context.Context, req *Req) (*Res, error) {
		if !g.gate.enter() {
			return nil, answer.Stopping()
		}
		defer g.gate.leave()
		return f(g.broker, ctx, req)
	}
}

// onSubscription declares a method whose request names a subscription.
func onSubscription[Req, Res any](name string, a access, f brokerMethod[Req, Res]) method {
	return unary(subscriptions+name, name, func(g *Gateway, ctx context.Context, req *Req) (*Res, error) {
		if !g.isAdmin(ctx) {
			r, err := g.broker.Registration(ctx, any(req).(interface{ GetSubscription() string }).GetSubscription())
			if err != nil {
				return nil, err
			}
			if err := g.authorizeSubscription(ctx, a.action, r.Stream, r.Push); err != nil {
				return nil, err
			}
		}
		return brokered(f)(g, ctx, req)
	}).needs(a)
}

func (g *Gateway) isAdmin(ctx context.Context) bool {
	return g.guard == nil || callerOf(ctx).Principal.Roles.Allow(auth.Role{Action: auth.Admin})
}

// authorizeSubscription reserves push subscriptions for administrators: they act with the cluster's own authority, and
// their URLs may be secret.
func (g *Gateway) authorizeSubscription(ctx context.Context, action auth.Action, stream string, push bool) error {
	if push {
		action, stream = auth.Admin, ""
	}
	return g.authorize(ctx, action, target{stream: stream})
}

func (g *Gateway) createSubscription(
	ctx context.Context, req *pb.CreateSubscriptionRequest,
) (*pb.CreateSubscriptionResponse, error) {
	defer redactWebhook(req.Subscription) // for the audit log
	s := broker.WithDefaults(req.Subscription)
	// The row has checked the stream. The subscription also creates and fills its dead-letter topic.
	if err := g.authorizeSubscription(ctx, auth.Admin, cmp.Or(s.DeadLetterTopic, s.Stream), s.Push != nil); err != nil {
		return nil, err
	}
	if err := g.checkConnector(s); err != nil {
		return nil, err
	}
	return brokered((*broker.Broker).CreateSubscription)(g, ctx, req)
}

func (g *Gateway) listSubscriptions(
	ctx context.Context, req *pb.ListSubscriptionsRequest,
) (*pb.ListSubscriptionsResponse, error) {
	if req.Stream != "" {
		if _, err := g.broker.Source(ctx, req.Stream); err != nil {
			return nil, err
		}
	}
	return g.broker.ListSubscriptions(ctx, func(stream string, push bool) bool {
		return cmp.Or(req.Stream, stream) == stream && (g.isAdmin(ctx) || !push && g.visible(ctx, target{stream: stream}))
	})
}
