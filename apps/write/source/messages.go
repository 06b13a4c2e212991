package source

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/messaging/ordered"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// CheckSource returns an error unless an app has a source.
func (s *Service) CheckSource(ctx context.Context, app, name string) error {
	a, err := s.Apps.LoadFresh(ctx, app)
	if err != nil {
		return err
	}
	_, err = sourceOf(a, name)
	return err
}

// opened is the events of a message. Only that of a source has a source and items.
type opened struct {
	Delivery
	unreadable error
}

func open(a *registry.App, m ordered.Message) (opened, error) {
	if m.Source == "" {
		return opened{Delivery: Delivery{events: []ordered.Event{m.Event}}}, nil
	}
	source, err := sourceOf(a, m.Source)
	if err != nil {
		return opened{}, err
	}
	d, unreadable := source.unpack([]byte(m.JSON), m.Headers, m.FallbackID)
	if d == nil {
		return opened{Delivery{source: source}, unreadable}, nil
	}
	for i := range d.events {
		e := &d.events[i]
		e.Time, e.PredatesFeed, e.Lagging, e.StoredSince = m.Time, m.PredatesFeed, m.Lagging, m.StoredSince
		e.FeedCreated, e.Redacted = m.FeedCreated, m.Redacted
	}
	return opened{Delivery: *d}, nil
}

// Times returns the event time of each message: that of its first event with one, or else the message's own, or else 0.
// A message without events gets -1.
func (s *Service) Times(ctx context.Context, app string, messages []ordered.Message) ([]int64, error) {
	a, err := s.Apps.Load(ctx, app)
	if err != nil {
		return nil, err
	}
	times := make([]int64, len(messages))
	for i, m := range messages {
		o, err := open(a, m)
		for n := 0; n < len(o.events) && times[i] == 0 && err == nil; n++ {
			times[i], err = s.Ingest.TimeOf(a, o.events[n])
		}
		if err != nil {
			return nil, err
		}
		if len(o.events) == 0 {
			times[i] = -1
		} else if times[i] == 0 {
			times[i] = s.Ingest.ValidTime(m.Time)
		}
	}
	return times, nil
}

// DeliverInOrder is [ingest.Service.DeliverInOrder] for messages, and returns the results of each message's events. It
// verifies no signature: the topic's roles say who may send.
func (s *Service) DeliverInOrder(ctx context.Context, app string, messages []ordered.Message,
) ([][]actors.Result, error) {
	load := s.Apps.Load
	if slices.ContainsFunc(messages, func(m ordered.Message) bool { return m.Source != "" }) {
		load = s.Apps.LoadFresh // an old copy would ignore the items of a new route
	}
	a, err := load(ctx, app)
	if err != nil {
		return nil, err
	}
	all, events := make([]opened, len(messages)), make([]ordered.Event, 0, len(messages))
	for i, m := range messages {
		all[i], err = open(a, m)
		if err != nil {
			return nil, err
		}
		events = append(events, all[i].events...)
	}
	results, err := s.Ingest.DeliverInOrder(ctx, app, events)
	if err != nil {
		return nil, err
	}
	byMessage := make([][]actors.Result, len(messages))
	for i, o := range all {
		byMessage[i], results = results[:len(o.events)], results[len(o.events):]
		if o.unreadable != nil {
			byMessage[i] = []actors.Result{{Outcome: actors.Rejected, Reason: answer.Of(o.unreadable).Message}}
			s.counts.add(o.source, "", refused)
		} else if o.source != nil {
			_, byMessage[i] = s.count(&o.Delivery, byMessage[i])
		}
	}
	return byMessage, nil
}

// Redact returns what a dead letter may keep of a message. Unless all events of the source have store: all,
// restricted is true, and that is an array with what the app would store of each event.
func (s *Service) Redact(ctx context.Context, app, name string, m *pb.Message) (kept string, restricted bool, _ error) {
	source, err := s.load(ctx, app, name)
	if err != nil {
		return "", false, err
	}
	for _, route := range source.Routes {
		for _, event := range route.Events {
			restricted = restricted || spec.Find(source.events, event).StoreDeclared
		}
	}
	d, unreadable := source.unpack(m.Data, m.Headers, m.Id)
	if !restricted || unreadable != nil {
		return "", restricted, nil
	}
	var parts []string
	for _, e := range d.events {
		part, _, err := s.Ingest.Redact(ctx, app, e.Type, e.JSON)
		if err != nil {
			return "", false, err
		}
		parts = append(parts, cmp.Or(part, "null"))
	}
	return "[" + strings.Join(parts, ",") + "]", true, nil
}
