package broker

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/history/published"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/grains"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// feedBatch limits the batches of a kind. It is small because each message is a turn over the whole window.
const feedBatch = 256

// forward is a message on its way to a grain.
type forward struct {
	*brokerv1.Forward
	eventTime int64
}

// forward journals one event per message, because a send inherits its hops and event time from its turn.
func (b *Broker) forward(ctx context.Context, leased *batch, forwards []forward) (err error) {
	events := make([]actors.Event, len(forwards))
	for i, f := range forwards {
		f.Lease = leased.lease
		if events[i], err = b.grains.Event(subscriptionGrain(leased.config.Settings.Name), f.Forward); err != nil {
			return err
		}
		events[i].Time = f.eventTime
	}
	_, err = b.commit(ctx, events, false)
	return err
}

func (b *Broker) checkSink(ctx context.Context, s *pb.Subscription) error {
	sink := s.GetKind()
	if sink == nil {
		return nil
	} else if sink.App != "" || sink.Source != "" {
		return b.checkAppSink(ctx, s)
	}
	kind, ok := b.catalog.Kind(sink.Kind)
	if !ok || kind.Reserved() {
		return answer.InvalidCode(codes.NotFound, answer.UnknownKind, "kind.kind", "%q is not a kind that accepts messages",
			answer.Text(sink.Kind, 64))
	}
	if _, ok := kind.Event(sink.Type); ok {
		return nil
	}
	stream, _ := SplitStream(s.Stream)
	if typed, err := b.isKindStream(ctx, stream); err != nil || typed && sink.Type == "" {
		return err
	}
	var types []string
	for _, e := range kind.Events() {
		types = append(types, string(e.Descriptor().Name()))
	}
	return answer.Invalid(answer.UnknownEventType, "kind.type", "must be an event of kind %q: %s",
		kind.Name, strings.Join(types, ", "))
}

// Feed delivers the next batch of a subscription to its kind. Any number of nodes may call it at once.
func (b *Broker) Feed(ctx context.Context, name, consumer string, wait time.Duration) error {
	req := &pb.PullRequest{Subscription: name, Consumer: consumer, MaxMessages: appBatch, Wait: durationpb.New(wait)}
	leased, err := b.lease(ctx, req, func(s *pb.Subscription) error {
		if _, err := b.grains.Kind(s.GetKind().GetKind()); err != nil {
			return err
		}
		return b.checkSink(ctx, s)
	})
	if leased == nil {
		return err
	}
	err = b.feedKind(ctx, leased)
	if err != nil { // an expired lease would count as a failed attempt
		_ = b.update(ctx, name, &brokerv1.Release{Consumer: consumer, Lease: leased.lease})
	}
	return err
}

func (b *Broker) feedKind(ctx context.Context, leased *batch) error {
	kind, err := b.grains.Kind(leased.config.Settings.GetKind().GetKind())
	if err != nil {
		return err
	}
	forwards := make([]forward, len(leased.deliveries))
	for i, d := range leased.deliveries {
		forwards[i], err = b.convert(leased.reader, kind, d)
		if err != nil && answer.Of(err).Reason == answer.LogicMissing { // valid once the upgrade has finished
			return err
		} else if err != nil {
			forwards[i] = leased.deadLetter(d, d.Attempt, answer.Text(err.Error(), maxReasonBytes))
		}
	}
	return b.forward(ctx, leased, forwards)
}

// convert makes an event of a message, and validates it like a client's.
func (b *Broker) convert(r *reader, kind *grains.Definition, d delivery) (f forward, err error) {
	name, key := cmp.Or(r.config.Settings.GetKind().Type, d.Type), d.Key
	typ, ok := kind.Event(name)
	if !ok {
		return f, fmt.Errorf("kind %q has no event type %q", kind.Name, name)
	}
	if r.key != nil {
		if key, err = evaluate[string](r.key, d); err != nil {
			return f, fmt.Errorf("key expression: %w", err)
		}
	}
	payload, err := payloadAs(typ, d, kind.IgnoreUnknownJSON)
	if err != nil {
		return f, fmt.Errorf("the payload is not a %s: %w", typ.Name, err)
	}
	event := &granaryv1.Event{
		Grain: kind.Name + "/" + key, Type: typ.Name, Payload: &granaryv1.Event_Protobuf{Protobuf: payload},
	}
	if text, ok := d.Headers[published.EventTimeHeader]; ok {
		t, ok := published.ParseEventTime(text)
		if !ok {
			return f, fmt.Errorf("header %s: %.40q is not a time, such as 2026-03-01T12:00:00Z", published.EventTimeHeader, text)
		}
		event.Time, d.eventTime = timestamppb.New(t), max(1, t.UnixNano())
	}
	group, req := intake.NewGroup(), &intake.Request{Events: []*granaryv1.Event{event}}
	defer group.Release()
	if refusal := b.intake().Take(req, b.clock.Now(), group); refusal != nil {
		return f, refusal
	}
	if len(group.Refused) > 0 {
		return f, group.Refused[0].Refusal
	}
	envelope := &brokerv1.Envelope{Grain: event.Grain, Type: typ.Name, Payload: payload}
	return forward{&brokerv1.Forward{AckId: d.AckId, Envelope: envelope, RelayedHops: d.hops}, d.eventTime}, nil
}
