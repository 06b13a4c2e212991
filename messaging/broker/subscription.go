package broker

import (
	"cmp"
	"context"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/system/queue"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const (
	defaultLease      = 30 * time.Second
	minLease          = 100 * time.Millisecond
	maxHold           = 12 * time.Hour // of a lease or backoff
	defaultMinBackoff = time.Second
	defaultMaxBackoff = 5 * time.Minute
	maxSettingsBytes  = 16 << 10
)

// WithDefaults returns a copy of the settings with the defaults filled in.
func WithDefaults(settings *pb.Subscription) *pb.Subscription {
	s := proto.CloneOf(cmp.Or(settings, &pb.Subscription{}))
	if _, prefix := SplitStream(s.Stream); prefix != "" { // as granary tail takes it
		s.Stream = strings.TrimSuffix(s.Stream, "/")
	}
	s.AllowedConsumers = sortedSet(s.AllowedConsumers)
	s.Mode = cmp.Or(s.Mode, pb.Mode_MODE_KEY_SHARED)
	s.LeaseDuration = cmp.Or(s.LeaseDuration, durationpb.New(defaultLease))
	s.MaxBackoff = cmp.Or(s.MaxBackoff, durationpb.New(max(defaultMaxBackoff, s.MinBackoff.AsDuration())))
	s.MinBackoff = cmp.Or(s.MinBackoff, durationpb.New(min(defaultMinBackoff, s.MaxBackoff.AsDuration())))
	if s.MaxAttempts > 0 || s.GetKind() != nil {
		s.DeadLetterTopic = cmp.Or(s.DeadLetterTopic, s.Name+".dead")
	}
	return s
}

func (b *Broker) checkSettings(ctx context.Context, s *pb.Subscription) error {
	const invalid = answer.InvalidSubscription
	badExpression := cmp.Or(checkDepth("filter", s.Filter), checkDepth("kind.key", s.GetKind().GetKey()))
	if badExpression == nil {
		_, badExpression = newReader(&brokerv1.Config{Settings: s})
	}
	switch err := cmp.Or(
		checkName(invalid, "name", s.Name), b.checkStream(ctx, s.Stream), badExpression,
		checkDuration(invalid, "lease_duration", s.LeaseDuration, minLease, maxHold),
		checkDuration(invalid, "min_backoff", s.MinBackoff, 0, maxHold),
		checkDuration(invalid, "max_backoff", s.MaxBackoff, s.MinBackoff.AsDuration(), maxHold),
		b.checkSink(ctx, s), b.checkAllowedConsumers(s), b.checkFeatures(s), b.checkSilence(s),
	); {
	case err != nil:
		return err
	case pb.Mode_name[int32(s.Mode)] == "":
		return answer.Invalid(invalid, "mode", "unknown value %d", s.Mode)
	case s.SizeVT() > maxSettingsBytes:
		return answer.Invalid(invalid, "subscription", "the settings exceed %d bytes", maxSettingsBytes)
	case s.DeadLetterTopic == s.Stream:
		return answer.Invalid(invalid, "dead_letter_topic", "must differ from the subscription's stream")
	case s.DeadLetterTopic != "":
		return b.checkTopicName(ctx, "dead_letter_topic", s.DeadLetterTopic)
	}
	return nil
}

func (b *Broker) checkStream(ctx context.Context, name string) error {
	stream, prefix := SplitStream(name)
	if prefix == "" {
		return checkName(answer.InvalidSubscription, "stream", name)
	} else if typed, err := b.isKindStream(ctx, stream); err != nil || !typed {
		return cmp.Or(err, error(answer.Invalid(answer.InvalidSubscription, "stream", "%s is no stream of apps", stream)))
	}
	return b.Apps.CheckApp(ctx, strings.TrimSuffix(prefix, "/"))
}

// CreateSubscription implements SubscriptionService.CreateSubscription for a caller without a credential.
func (b *Broker) CreateSubscription(
	ctx context.Context, req *pb.CreateSubscriptionRequest,
) (*pb.CreateSubscriptionResponse, error) {
	return b.CreateSubscriptionAs(ctx, req, "")
}

// CreateSubscriptionAs is like CreateSubscription, but adds the creator's principal to the allowed consumers.
func (b *Broker) CreateSubscriptionAs(
	ctx context.Context, req *pb.CreateSubscriptionRequest, creator string,
) (*pb.CreateSubscriptionResponse, error) {
	s := WithDefaults(req.Subscription)
	if err := b.checkSettings(ctx, s); err != nil {
		return nil, err
	}
	stream, _ := SplitStream(s.Stream)
	source, err := b.Source(ctx, stream)
	if err != nil {
		return nil, err
	}
	start, err := b.ResolveStart(ctx, req.Start)
	if err != nil {
		return nil, err
	}
	switch {
	case !req.Paused:
	case AppOf(s) == "":
		return nil, answer.Invalid(answer.InvalidSubscription, "paused", "is only for a subscription to an app")
	default:
		start.Paused = "it was created paused"
	}
	b.StartUnexpired(ctx, source, start)
	s, existed, err := b.register(ctx, s, creator, &brokerv1.Register{FromTopic: source.topic != nil, Start: start})
	if err != nil {
		return nil, err
	}
	return &pb.CreateSubscriptionResponse{Subscription: s, Existed: existed, Restricted: len(s.AllowedConsumers) > 0,
		Paused: req.Paused && !existed, Features: s.Features, MaxSilenceApplies: s.MaxSilence != nil}, nil
}

// register creates a subscription, or finds the one that the request repeats, and returns its settings.
func (b *Broker) register(
	ctx context.Context, requested *pb.Subscription, creator string, event *brokerv1.Register,
) (_ *pb.Subscription, existed bool, _ error) {
	s := withCreator(requested, creator)
	event.Settings = proto.CloneOf(s)
	result, taken := b.call(ctx, registryGrain, event)
	if result.GetReason() != queue.NameTaken {
		return s, result.GetExisted(), taken
	}
	stored, err := b.Settings(ctx, s.Name)
	switch {
	case err == nil:
		return stored, true, checkRepeats(requested, stored, creator, taken)
	case answer.Of(err).Reason == queue.UnknownSubscription:
		return nil, false, taken
	}
	return nil, false, err
}

// ResolveStart returns the cursors of a starting point.
func (b *Broker) ResolveStart(ctx context.Context, start *pb.Start) (*brokerv1.Seek, error) {
	seek, table := &brokerv1.Seek{}, b.router.Table()
	switch t := start.GetTime(); {
	case t != nil && (start.Beginning || !t.IsValid()):
		return nil, answer.Invalid(answer.InvalidSubscription, "start", "set either beginning or a valid time")
	case t != nil || start.GetBeginning():
		seek.NotBefore = t.AsTime().UnixMicro()
		for range table.Len() {
			seek.Points = append(seek.Points, &brokerv1.Point{})
		}
		return seek, nil
	}
	var err error
	seek.Points, err = b.ends(ctx, Source{}.shards(table))
	return seek, err
}

// DeleteSubscription implements SubscriptionService.DeleteSubscription.
func (b *Broker) DeleteSubscription(
	ctx context.Context, req *pb.DeleteSubscriptionRequest,
) (*pb.DeleteSubscriptionResponse, error) {
	if err := checkName(answer.InvalidSubscription, "subscription", req.Subscription); err != nil {
		return nil, err
	}
	_, err := b.call(ctx, registryGrain, &pb.DeleteSubscriptionRequest{Subscription: req.Subscription})
	return &pb.DeleteSubscriptionResponse{}, err
}

// Seek implements SubscriptionService.Seek.
func (b *Broker) Seek(ctx context.Context, req *pb.SeekRequest) (*pb.SeekResponse, error) {
	if req.Start == nil {
		return nil, answer.Invalid(answer.InvalidSubscription, "start", "is required; an empty value means now")
	}
	seek, err := b.ResolveStart(ctx, req.Start)
	if err != nil {
		return nil, err
	}
	s, err := b.snapshot(ctx, req.Subscription)
	if err != nil {
		return nil, err
	}
	res, source := &pb.SeekResponse{}, NewSource(s.Config.Settings.Stream, s.Config.Topic)
	if req.Start.Beginning || req.Start.Time != nil {
		if res.Incomplete, err = b.expiredSince(ctx, source, seek.NotBefore); err != nil {
			return nil, err
		}
	}
	b.StartUnexpired(ctx, source, seek)
	return res, b.update(ctx, req.Subscription, seek)
}

// Settings returns a subscription's settings.
func (b *Broker) Settings(ctx context.Context, name string) (*pb.Subscription, error) {
	s, err := b.snapshot(ctx, name)
	if err != nil {
		return nil, err
	}
	return s.Config.Settings, nil
}

// update journals an event for a subscription, unless a check of the request failed.
func (b *Broker) update(ctx context.Context, name string, event proto.Message, checks ...error) error {
	if err := cmp.Or(checkName(answer.InvalidSubscription, "subscription", name), cmp.Or(checks...)); err != nil {
		return err
	}
	_, err := b.call(ctx, subscriptionGrain(name), event)
	return err
}

// Pushed returns the subscriptions that the cluster delivers. It omits new ones that cannot be read yet. The caller
// must not change them.
func (b *Broker) Pushed(ctx context.Context) ([]*pb.Subscription, error) {
	pushed, _, err := b.pushed(ctx)
	return pushed, err
}

// pushed also returns why it has omitted a subscription.
func (b *Broker) pushed(ctx context.Context) (pushed []*pb.Subscription, unread, _ error) {
	if !b.Available() {
		return nil, nil, nil
	}
	registry, err := b.Registry(ctx)
	for _, registered := range registry.GetSubscriptions() {
		if !registered.Push {
			continue
		}
		b.mu.Lock()
		r := b.readers[registered.Id]
		b.mu.Unlock()
		if r == nil {
			s, err := b.snapshot(ctx, registered.Name)
			if err == nil && s.Config.Id == registered.Id {
				r, _ = b.readerOf(s.Config)
			} else if err != nil && answer.Of(err).Reason != queue.UnknownSubscription {
				unread = err
			}
		}
		if r != nil {
			pushed = append(pushed, r.config.Settings)
		}
	}
	return pushed, unread, err
}
