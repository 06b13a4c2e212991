package ingest

import (
	"context"
	"maps"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/messaging/ordered"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// CheckApp returns an error unless an app exists.
func (s *Service) CheckApp(ctx context.Context, name string) error {
	_, err := s.Apps.LoadFresh(ctx, name)
	return err
}

// CheckEvent returns an error unless an app takes a type of event.
func (s *Service) CheckEvent(ctx context.Context, name, event string) error {
	_, err := s.NewBatch(ctx, name, event)
	if err != nil { // this node's copy may be older than the event
		_, err = s.freshBatch(ctx, name, event)
	}
	return err
}

// EventAt returns a type of event as a version declares it, or nil if the app does not exist.
func (s *Service) EventAt(ctx context.Context, name, event string, version uint32) (*plan.Event, error) {
	declared, err := s.Apps.EventAt(ctx, name, event, version)
	if err != nil && answer.Of(err).Reason == answer.UnknownApp {
		return nil, nil
	}
	return declared, err
}

func (s *Service) freshBatch(ctx context.Context, name, event string) (*Batch, error) {
	if _, err := s.Apps.LoadFresh(ctx, name); err != nil {
		return nil, err
	}
	return s.NewBatch(ctx, name, event)
}

// delivery is events of mixed types, each of which has a result of its own.
type delivery struct {
	service *Service
	loaded  *registry.App
	events  []ordered.Event
	// direct says that they come from a call, and need no order.
	direct bool

	// batches has the valid events by type, and steps has them in order.
	batches []*Batch
	steps   []*step
	results []actors.Result
}

func (d *delivery) commit(ctx context.Context, how Delivering) ([]actors.Result, error) {
	d.results = make([]actors.Result, len(d.events))
	for _, positions := range d.byType() {
		err := d.addBatch(ctx, positions, how)
		if err != nil {
			return nil, err
		}
	}
	slices.SortFunc(d.steps, byPosition)
	err := d.noteStored(ctx)
	if err == nil {
		err = d.rejectAmbiguous(ctx)
	}
	if err == nil && len(d.steps) > 0 {
		err = d.run(ctx)
	}
	if err != nil {
		return nil, err
	}
	for _, b := range d.batches {
		_, _ = b.outcome(ctx) // its errors other than b.err are about single results
		if b.err != nil {
			return nil, b.err
		}
	}
	for _, s := range d.steps {
		d.results[s.position] = *s.result()
	}
	return d.results, nil
}

// byType returns the positions of each batch's events.
func (d *delivery) byType() (groups [][]int) {
	for position, e := range d.events {
		i := slices.IndexFunc(groups, func(group []int) bool {
			first := &d.events[group[0]]
			return first.Type == e.Type && first.Sender == e.Sender && first.Redacted == e.Redacted &&
				(first.Complete == nil) == (e.Complete == nil)
		})
		if i < 0 {
			i, groups = len(groups), append(groups, nil)
		}
		groups[i] = append(groups[i], position)
	}
	return groups
}

func (d *delivery) addBatch(ctx context.Context, positions []int, how Delivering) error {
	first := d.events[positions[0]]
	if err := checkSendable(d.loaded, first.Type); err != nil && first.Complete == nil {
		return err
	}
	b, err := d.service.newBatch(d.loaded, first.Type)
	if err != nil {
		return err
	}
	b.sender, b.redacted, b.events = first.Sender, first.Redacted, make([]actors.Event, 0, len(positions))
	if d.direct {
		b.header.LaggingFeeds = b.laggingFeeds()
	}
	texts := make([]string, len(positions))
	for i, position := range positions {
		texts[i] = d.events[position].JSON
	}
	fallbackID := func(i int) string { return d.events[positions[i]].FallbackID }
	err = b.Add(ctx, texts, fallbackID, func(i int, row plan.Row, fault *plan.FieldError) {
		if fault != nil {
			d.results[positions[i]] = actors.Result{Outcome: actors.Rejected, Reason: fault.Error()}
			return
		}
		b.noteOtherID(&d.events[positions[i]], row)
		if !d.direct {
			b.completeLast(&d.events[positions[i]], len(d.events) == 1)
		}
		d.steps = append(d.steps, &step{batch: b, index: len(b.events) - 1, position: positions[i], row: row})
	})
	if err != nil {
		return err
	}
	b.connect(ctx, how.Router, how.Bulk)
	b.results = make([]actors.Result, len(b.events))
	d.batches = append(d.batches, b)
	return b.err
}

// completeLast adds what a run says about its event. None of that is part of the event's fingerprint.
func (b *Batch) completeLast(from *ordered.Event, alone bool) {
	e := b.Last()
	m := e.Message.(*pb.Event)
	hasLaterTime := from.FeedCreated != 0 && e.Time/1000 >= from.FeedCreated // so the message's time is wrong
	if e.Time == 0 {
		m.Time = b.service.ValidTime(from.Time)
		e.Time = m.Time * 1000
	}
	m.Live = m.Live && (alone || e.Time == 0) // waves do not arrive in the order of their decisions
	m.PredatesFeed = from.PredatesFeed && !hasLaterTime
	m.Delivery = max(1, uint32(xxhash.Sum64String(from.FallbackID)))
	if b.decides() {
		m.LaggingFeeds = from.Lagging
	}
	if from.Complete != nil {
		from.Complete(e)
	}
	e.Payload, _ = e.Message.(*pb.Event).MarshalVT() // it cannot fail
}

// noteStored gives the steps their results that [ordered.Event.StoredSince] skips.
func (d *delivery) noteStored(ctx context.Context) error {
	var old []actors.Event
	since := int64(math.MaxInt64)
	for _, s := range d.steps {
		if at := d.events[s.position].StoredSince; at != 0 {
			old, since = append(old, *s.event()), min(since, at)
		}
	}
	stored, err := d.service.findStored(ctx, old, since)
	for _, s := range d.steps {
		*s.result() = stored[idOf(*s.event())]
		s.done = s.result().Duplicate
	}
	return err
}

type eventID struct{ owner, source, id string }

func idOf(e actors.Event) eventID { return eventID{e.Key, e.Source, e.ID} }

// findStored returns the results of the records that have the ids of some events, from a journal time on.
func (s *Service) findStored(ctx context.Context, events []actors.Event, since int64,
) (map[eventID]actors.Result, error) {
	stored, owners := map[eventID]actors.Result{}, map[string]*grains.Definition{}
	for _, e := range events {
		stored[idOf(e)], owners[e.Key] = actors.Result{}, e.Kind
	}
	for _, key := range slices.Sorted(maps.Keys(owners)) {
		for searched, to, more := 0, uint64(0), true; more && searched < entities.MaxSearched; {
			h := &actors.History{Kind: owners[key], Key: key, To: to, Limit: 1000, NewestFirst: true}
			err := s.Grains.Fetch(ctx, s.Grains.Table().Shard("", app.EntityKind, key), &actors.Read{History: h})
			if err != nil && answer.Of(err).Reason == answer.HistoryExpired {
				break
			} else if err != nil {
				return nil, err
			}
			searched, more = searched+len(h.Records), h.More
			for i := range h.Records {
				r := &h.Records[i]
				id := eventID{key, r.Source, string(r.ID)}
				if _, wanted := stored[id]; wanted && r.Time >= since {
					stored[id] = actors.Result{Outcome: actors.Folded, Duplicate: true, Seq: r.Seq,
						Position: entry.Position{Lineage: h.Lineage, Index: r.Index, Ordinal: r.Ordinal}}
				}
				to, more = r.Seq-1, more && r.Time >= since && r.Seq > 1
			}
		}
	}
	return stored, nil
}
