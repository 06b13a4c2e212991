// Package messaging serves the RPCs that manage topics and durable subscriptions, and that consume from them.
package messaging

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/internal/auth"
	"github.com/granary-dev/granary/messaging/broker"
	"github.com/granary-dev/granary/messaging/feed"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const (
	topics        = "/granary.messaging.v1.TopicService/"
	subscriptions = "/granary.messaging.v1.SubscriptionService/"
)

var (
	adminStream = api.Access{Action: auth.Admin, Target: streamTarget}
	// The scope of these is the subscription's stream, which the handler looks up.
	consume           = api.Access{Action: auth.Read, PerEvent: true}
	adminSubscription = api.Access{Action: auth.Admin, PerEvent: true}
)

// Service serves TopicService, except Publish, and SubscriptionService.
type Service struct {
	Broker *broker.Broker
	Guard  *api.Guard
	Life   *api.Lifecycle
	// Connectors may be nil.
	Connectors interface{ Check(*pb.Subscription) error }
	// Pulls bounds waiting pulls. Attach streams have their own bound, so that they leave room for their pulls.
	Pulls, Consumers *semaphore.Weighted
	// Delivered counts pulled messages.
	Delivered prometheus.Counter
	// BodyTimeout is how long a response over HTTP/1.1 may take.
	BodyTimeout time.Duration
}

// Methods implements [api.Service].
func (s *Service) Methods() []api.Method {
	return []api.Method{
		onTopic(s, "CreateTopic", adminStream, (*broker.Broker).CreateTopic),
		onTopic(s, "ListTopics", api.AnyRole, (*broker.Broker).ListTopics),
		onTopic(s, "DeleteTopic", adminStream, (*broker.Broker).DeleteTopic),

		api.Unary(subscriptions+"CreateSubscription", "CreateSubscription", s.createSubscription).
			Needs(consume).HoldsShutdown().AuditedAs(redactWebhook),
		api.Unary(subscriptions+"ListSubscriptions", "ListSubscriptions", s.ListSubscriptions).Needs(consume),
		api.Unary(subscriptions+"Pull", "Pull", s.pull).Needs(consume).HoldsShutdown(),
		api.ServerStream(subscriptions+"Attach", "Attach", s.attachConsumer).Needs(consume).
			OverHTTP1("call Release before the consumer exits"),
		onSubscription(s, "DeleteSubscription", adminSubscription, (*broker.Broker).DeleteSubscription),
		onSubscription(s, "Seek", adminSubscription, (*broker.Broker).Seek).WithoutRetries(),
		onSubscription(s, "Resume", adminSubscription, (*broker.Broker).Resume),
		onSubscription(s, "RestrictSubscription", adminSubscription, s.restrictSubscription),
		onSubscription(s, "GetSubscription", consume, (*broker.Broker).GetSubscription),
		onSubscription(s, "Ack", consume, (*broker.Broker).Ack, s.authorizeConsumer),
		onSubscription(s, "Nack", consume, (*broker.Broker).Nack, s.authorizeConsumer),
		onSubscription(s, "Extend", consume, (*broker.Broker).Extend, s.authorizeConsumer),
		onSubscription(s, "Release", consume, (*broker.Broker).Release, s.authorizeConsumer),
	}
}

func streamTarget(req any) api.Target {
	if r, ok := req.(*pb.CreateTopicRequest); ok {
		return api.Target{Stream: r.Topic.GetName()}
	}
	return api.Target{Stream: req.(interface{ GetTopic() string }).GetTopic()}
}

// targetOf takes a subscription's stream.
func targetOf(name string) api.Target {
	stream, prefix := broker.SplitStream(name)
	return api.Target{Stream: stream, Prefix: prefix}
}

type brokerMethod[Req, Res any] = func(*broker.Broker, context.Context, *Req) (*Res, error)

// onTopic declares a method of TopicService.
func onTopic[Req, Res any](s *Service, name string, a api.Access, f brokerMethod[Req, Res]) api.Method {
	return api.Unary(topics+name, name, func(ctx context.Context, req *Req) (*Res, error) {
		return f(s.Broker, ctx, req)
	}).Needs(a).HoldsShutdown()
}

// subscriptionCheck authorizes a caller that has the role for a subscription.
type subscriptionCheck = func(context.Context, *pb.Subscription) error

// onSubscription declares a method whose request names a subscription.
func onSubscription[Req, Res any](
	s *Service, name string, a api.Access, f brokerMethod[Req, Res], checks ...subscriptionCheck,
) api.Method {
	return api.Unary(subscriptions+name, name, func(ctx context.Context, req *Req) (*Res, error) {
		if !s.Guard.IsAdmin(ctx) {
			name := any(req).(interface{ GetSubscription() string }).GetSubscription()
			err := s.authorizeNamed(ctx, a.Action, name, checks)
			if err != nil {
				return nil, err
			}
		}
		return f(s.Broker, ctx, req)
	}).Needs(a).HoldsShutdown()
}

func (s *Service) authorizeNamed(ctx context.Context, action auth.Action, name string, checks []subscriptionCheck,
) error {
	sub, err := s.Broker.Settings(ctx, name)
	if err != nil {
		return err
	}
	err = s.authorizeSubscription(ctx, action, sub.Stream, sub)
	if err != nil {
		return s.withoutOtherApps(ctx, sub, err)
	}
	for i := 0; i < len(checks) && err == nil; i++ {
		err = checks[i](ctx, sub)
	}
	return err
}

// withoutOtherApps replaces the denial of a stored subscription if that reads from or delivers to an app on which the
// caller has no role, because the missing role would name the app.
func (s *Service) withoutOtherApps(ctx context.Context, sub *pb.Subscription, denial error) error {
	source, _, _ := strings.Cut(targetOf(sub.Stream).Prefix, "/")
	for _, app := range []string{source, broker.AppOf(sub)} {
		if t := (api.Target{App: app}); app != "" && !s.Guard.Visible(ctx, t) && !s.Guard.MayPublish(ctx, t) {
			return &answer.Refusal{Code: codes.PermissionDenied, Reason: answer.PermissionDenied,
				Message: fmt.Sprintf("%s lacks a role for the subscription %q", api.CallerOf(ctx).Principal, sub.Name)}
		}
	}
	return denial
}

// authorizeSubscription reserves push subscriptions for administrators: they act with the cluster's own authority, and
// their URLs may be secret. One that delivers to an app does only what the app's publishers may do.
func (s *Service) authorizeSubscription(ctx context.Context, action auth.Action, stream string, sub *pb.Subscription,
) error {
	if err := s.authorizeFeatures(ctx, sub); err != nil {
		return err
	}
	if app := broker.AppOf(sub); app != "" {
		if err := s.Guard.Authorize(ctx, auth.Publish, api.Target{App: app}); err != nil {
			return err
		}
		action = auth.Admin
	} else if sub.Push != nil {
		action, stream = auth.Admin, ""
	}
	return s.Guard.Authorize(ctx, action, targetOf(stream))
}

// authorizeFeatures keeps an app's features from those who may only read the stream of decisions.
func (s *Service) authorizeFeatures(ctx context.Context, sub *pb.Subscription) error {
	if app := broker.DecidingApp(sub); app != "" && sub.Features {
		return s.Guard.Authorize(ctx, auth.Read, api.Target{App: app})
	}
	return nil
}

func (s *Service) createSubscription(
	ctx context.Context, req *pb.CreateSubscriptionRequest,
) (*pb.CreateSubscriptionResponse, error) {
	sub := broker.WithDefaults(req.Subscription)
	action, target := auth.Admin, targetOf(sub.Stream)
	if name, one := strings.CutSuffix(target.Prefix, "/"); one && sub.Push == nil {
		action, target = auth.Read, api.Target{App: name}
	}
	if err := s.Guard.Authorize(ctx, action, target); err != nil {
		return nil, err
	}
	// The subscription also creates and fills its dead-letter topic.
	if sub.DeadLetterTopic != "" || sub.Push != nil {
		if err := s.authorizeSubscription(ctx, auth.Admin, cmp.Or(sub.DeadLetterTopic, sub.Stream), sub); err != nil {
			return nil, err
		}
	}
	err := cmp.Or(s.authorizeFilter(ctx, sub), s.checkConnector(sub), s.checkEnforceable(sub.AllowedConsumers))
	if err != nil {
		return nil, err
	}
	return s.Broker.CreateSubscriptionAs(ctx, req, s.creator(ctx))
}

// authorizeFilter keeps a new subscription from writing the failures of its filter to another user's topic.
func (s *Service) authorizeFilter(ctx context.Context, sub *pb.Subscription) error {
	if sub.Filter == "" || sub.DeadLetterTopic != "" {
		return nil
	}
	registry, err := s.Broker.Registry(ctx)
	topic := broker.DeadLetterName(sub.Name, sub.Stream)
	if err != nil || queue.Find(registry.Topics, topic) == nil || queue.Find(registry.Subscriptions, sub.Name) != nil {
		return err
	}
	return s.Guard.Authorize(ctx, auth.Admin, targetOf(topic))
}

// ListSubscriptions returns the subscriptions that the caller may see.
func (s *Service) ListSubscriptions(
	ctx context.Context, req *pb.ListSubscriptionsRequest,
) (*pb.ListSubscriptionsResponse, error) {
	if stream, _ := broker.SplitStream(req.Stream); stream != "" {
		if _, err := s.Broker.Source(ctx, stream); err != nil {
			return nil, err
		}
	}
	return s.Broker.ListSubscriptions(ctx, func(sub *pb.Subscription) bool {
		return (cmp.Or(req.Stream, sub.Stream) == sub.Stream || req.Stream == targetOf(sub.Stream).Stream) &&
			(s.Guard.IsAdmin(ctx) || s.visible(ctx, sub))
	})
}

// FeedStats describes the subscriptions of an app that the caller may read, with the details of those that it may list.
func (s *Service) FeedStats(ctx context.Context, app string) ([]*appv1.SubscriptionFeed, error) {
	return s.Broker.FeedStats(ctx, app, func(sub *pb.Subscription) bool { return s.visible(ctx, sub) })
}

func (s *Service) visible(ctx context.Context, sub *pb.Subscription) bool {
	app := broker.AppOf(sub)
	return s.Guard.Visible(ctx, targetOf(sub.Stream)) &&
		(sub.Push == nil || app != "" && s.Guard.MayPublish(ctx, api.Target{App: app}))
}

func (s *Service) checkConnector(sub *pb.Subscription) error {
	if sub.GetWebhook() == nil && sub.GetKafka() == nil {
		return nil
	}
	if s.Connectors == nil {
		return feed.NoConnectors()
	}
	err := s.Connectors.Check(sub)
	if err == nil {
		return nil
	}
	if sub.GetKafka() != nil {
		return answer.Invalid(answer.InvalidSubscription, "kafka", "%v", err)
	}
	return answer.Invalid(answer.InvalidSubscription, "webhook", "%v", err)
}

// redactWebhook keeps only the origin of a request's webhook, since the rest may hold a credential.
func redactWebhook(req, _ any) string {
	r := proto.CloneOf(req.(*pb.CreateSubscriptionRequest))
	if w := r.Subscription.GetWebhook(); w != nil {
		origin := ""
		if u, err := url.Parse(w.Url); err == nil && u.Host != "" {
			origin = u.Scheme + "://" + u.Host
		}
		r.Subscription.Push = &pb.Subscription_Webhook{Webhook: &pb.Webhook{Url: origin}}
	}
	return fmt.Sprint(r)
}
