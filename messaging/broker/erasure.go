package broker

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/internal/entry"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	viewv1 "github.com/granary-dev/granary/proto/granary/view/v1"
)

// An erasure redacts the records of topics itself. This file tells it where messages go, and makes the workers drop
// what they have read before.

// AllSubscriptions returns the settings of all subscriptions, including the deleted ones in the registry's history.
func (b *Broker) AllSubscriptions(ctx context.Context) (all []*pb.Subscription, _ error) {
	add := func(s *pb.Subscription) {
		if !slices.ContainsFunc(all, func(known *pb.Subscription) bool { return proto.Equal(known, s) }) {
			all = append(all, s)
		}
	}
	registry, err := b.Registry(ctx)
	if err != nil {
		return nil, err
	}
	for _, registered := range registry.Subscriptions {
		if s, err := b.Settings(ctx, registered.Name); err == nil {
			add(s)
		} else if answer.Of(err).Reason != queue.UnknownSubscription {
			return nil, err
		}
	}
	err = eachEvent(ctx, b, queue.RegistryKind, func(e *brokerv1.Register) { add(e.Settings) })
	return all, err
}

// AllViews is like [Broker.AllSubscriptions]. It may repeat a view, and the definitions from the history have no id.
func (b *Broker) AllViews(ctx context.Context) ([]*viewv1.Definition, error) {
	all, err := b.Views(ctx)
	if err == nil {
		err = eachEvent(ctx, b, queue.ViewRegistryKind, func(d *viewv1.Definition) { all = append(all, d) })
	}
	return all, err
}

// eachEvent visits a registry's events of one type.
func eachEvent[E any, P interface {
	*E
	proto.Message
}](ctx context.Context, b *Broker, kind string, visit func(P)) error {
	return b.grains.FoldInputs(ctx, kind, queue.RegistryKey, new(uint64), func(r *entry.Record) error {
		event := P(new(E))
		if r.Event != string(proto.MessageName(event)) {
			return nil
		}
		err := proto.Unmarshal(r.Payload, event)
		visit(event)
		return err
	})
}

// FeedReader returns a function that gives the JSON which a subscription would pass to its app, or "" if it would not.
// It takes the subscription's dead letters too.
func FeedReader(s *pb.Subscription) (func(*pb.Message) string, error) {
	r, err := newReader(&brokerv1.Config{Settings: s})
	return func(m *pb.Message) string {
		if !IsDeadLetterOf(s, m) && !r.matches(delivery{Message: m}) {
			return ""
		}
		text, _ := appEvent(m) // an unreadable payload is no event
		return text
	}, err
}

// IsDeadLetterOf reports whether a subscription has given up on a message.
func IsDeadLetterOf(s *pb.Subscription, m *pb.Message) bool {
	return m.Headers[subscriptionHeader] == s.Name
}

// RestartFeed returns once a subscription can no longer deliver to its app what it has read so far.
func (b *Broker) RestartFeed(ctx context.Context, name string) error {
	fence, err := b.call(ctx, subscriptionGrain(name), &brokerv1.Reread{})
	if err == nil {
		err = b.grains.Poll(ctx, func() (bool, error) {
			s, err := b.snapshot(ctx, name)
			isRunning := func(l *brokerv1.Lease) bool { return l.Id < fence.Id && l.Expires > s.now }
			return err == nil && !slices.ContainsFunc(s.Leases, isRunning), err
		})
	}
	if err != nil && answer.Of(err).Reason == queue.UnknownSubscription {
		return nil
	}
	return err
}

// RestartView makes a view read its open windows again before its next commit, and sends its committed rows.
func (b *Broker) RestartView(ctx context.Context, d *viewv1.Definition) error {
	return b.grains.Poll(ctx, func() (bool, error) {
		s, err := b.ViewState(ctx, d)
		if err != nil || s.Stopped {
			return true, err
		}
		_, err = b.call(ctx, queue.ViewGrain(d), &viewv1.Stage{Version: s.Version})
		if err == nil {
			return true, b.DrainView(ctx, d, s.Hops, uint64(len(s.Outbox)))
		} else if answer.Of(err).Reason == queue.StaleCheckpoint { // the view was faster
			return false, nil
		}
		return false, err
	})
}
