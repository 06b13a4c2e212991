// Package ingest checks the events of apps, commits them to their owners and returns their decisions.
package ingest

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/serve/itemcheck"
	"github.com/granary-dev/granary/apps/serve/lists"
	"github.com/granary-dev/granary/apps/stored/locate"
	"github.com/granary-dev/granary/apps/write/barrier"
	"github.com/granary-dev/granary/cluster/capacity/flow"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/messaging/ordered"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Service takes events from requests and subscriptions.
type Service struct {
	Grains  *shardcall.Grains
	Apps    *registry.Registry
	Barrier *barrier.Waiter
	Locate  *locate.Service
	Lists   *lists.Service
	// Feeds, if set, returns the progress of an app's subscriptions. It must not wait.
	Feeds func(app string) []ordered.Feed
	// Paced, if set, returns a router that admits each wave of an app's runs as bulk work.
	Paced func(app string) routing.Router
	// Items has the items that the latest events have named.
	Items itemcheck.Recent

	// times has an *appTimes for each app.
	times sync.Map
}

// Request is a checked SendEventsRequest: a [Batch] or an orderedBatch.
type Request interface {
	// Keys returns the entities and actors that a single event needs, except for those that are busy by design.
	Keys() []flow.Key
	// Pipeline precedes Start if the next request may start before this one ends. Its events are never postponed, because
	// they would lose their order.
	Pipeline()
	// Start passes the first events to their owners. With bulk, it waits for room instead of being refused.
	Start(ctx context.Context, router routing.Router, bulk bool)
	// AwaitOwners returns when the owners have committed the events that have started, or have failed to. That includes
	// the repeats of postponed ones.
	AwaitOwners(ctx context.Context)
	// Wait commits the other events, and returns the outcome of all. Call it once.
	Wait(ctx context.Context) (*appv1.SendEventsResponse, error)
}

// Send is AppService.SendEvents.
func (s *Service) Send(ctx context.Context, req *appv1.SendEventsRequest) (*appv1.SendEventsResponse, error) {
	return s.SendInChains(ctx, req, nil)
}

// Sent is an event of an actor.
type Sent struct {
	Sender *pb.Sender
	// Chain is the id of its chain of calls.
	Chain uint64
	// Stored is set to the position of its record.
	Stored entry.Position
}

// SendInChains is [Service.Send] for the events of an actor, with an element of sent for each.
func (s *Service) SendInChains(ctx context.Context, req *appv1.SendEventsRequest, sent []Sent,
) (*appv1.SendEventsResponse, error) {
	b, err := s.prepare(ctx, req, sent)
	if err != nil {
		return nil, err
	}
	b.Start(ctx, s.Grains.Router, false)
	return b.Wait(ctx)
}

// Prepare checks a request. One invalid event refuses all.
func (s *Service) Prepare(ctx context.Context, req *appv1.SendEventsRequest) (Request, error) {
	return s.prepare(ctx, req, nil)
}

func (s *Service) prepare(ctx context.Context, req *appv1.SendEventsRequest, sent []Sent) (Request, error) {
	if err := checkSize(req.GetEvents()); err != nil {
		return nil, err
	} else if !intake.Plain(req.GetBatchId(), MaxBatchIDBytes) {
		return nil, answer.Invalid(registry.InvalidEvent, "batch_id",
			"must be at most %d bytes of UTF-8 without control characters", MaxBatchIDBytes)
	} else if err := checkFallbackIDs(req); err != nil {
		return nil, err
	}
	b, err := s.NewBatch(ctx, req.GetApp(), req.GetEvent())
	if err != nil {
		return nil, err
	}
	if err := b.configure(req); err != nil {
		return nil, err
	}
	b.sent = sent
	rows, err := b.addRequested(ctx)
	if err == nil {
		err = b.refuseExpired(ctx)
	}
	if err == nil {
		err = b.checkLabelledIDs(ctx)
	}
	if err == nil && len(req.FalseLabels) > 0 {
		err = b.offerRowLabels()
	}
	if err == nil {
		err = b.noteEarlierLoads(ctx)
	}
	switch {
	case err != nil:
		return nil, err
	case req.History, b.needsOrder():
		return &orderedBatch{Batch: b, rows: rows}, nil
	}
	return b, nil
}

func (b *Batch) configure(req *appv1.SendEventsRequest) error {
	if !intake.Plain(req.ImportId, maxImportIDBytes) {
		return answer.Invalid(registry.InvalidEvent, "import_id",
			"must be at most %d bytes of UTF-8 without control characters", maxImportIDBytes)
	}
	if b.routed.Decider != nil && !req.OmitDecisions && len(req.Events)*len(b.routed.Columns) > maxDecisionValues {
		return answer.Invalid(answer.TooManyEvents, "events", "their decisions would have more than %d values; send at "+
			"most %d, or omit the decisions", maxDecisionValues, maxDecisionValues/len(b.routed.Columns))
	}
	b.request = req
	b.events = make([]actors.Event, 0, len(req.Events))
	b.header.History = req.History
	b.header.Live = b.header.Live && !req.History && !req.FromFile && !b.needsOrder()
	b.header.ImportID = req.ImportId
	if req.History || req.FromFile {
		b.faults = nil
	} else {
		b.header.LaggingFeeds = b.laggingFeeds()
	}
	return nil
}

// needsOrder reports whether each decision must see the earlier events of the request.
func (b *Batch) needsOrder() bool {
	return b.request.WaitAll && len(b.request.Events) > 1 && b.decides()
}

// addRequested adds the events of the request. It returns their rows if they need an order.
func (b *Batch) addRequested(ctx context.Context) (rows []plan.Row, _ error) {
	var refusal *answer.Refusal
	idOf := func(i int) string { return fallbackID(b.request, i) }
	err := b.Add(ctx, b.request.Events, idOf, func(i int, row plan.Row, fault *plan.FieldError) {
		if b.needsOrder() {
			rows = append(rows, row)
		}
		if fault == nil && len(b.request.Events) == 1 {
			b.findKeys(row)
		}
		if fault == nil {
			return
		}
		invalid := registry.ErrInvalidEvent(fmt.Sprintf("events[%d]", i), fault)
		if refusal == nil {
			refusal = invalid
		} else {
			refusal.Violations = append(refusal.Violations, invalid.Violations...)
		}
	})
	if err == nil && refusal != nil {
		return nil, refusal
	}
	return rows, err
}

// Keys implements [Request].
func (b *Batch) Keys() []flow.Key { return b.keys }

func (b *Batch) findKeys(row plan.Row) {
	b.keys = make([]flow.Key, 0, len(b.routed.Targets))
	for i, key := range b.routed.AppendGrainKeys(make([]string, 0, 8), row) {
		if t := b.routed.Targets[i]; key != "" && t.StaleMicros == 0 && !t.Repeats(row) {
			b.keys = append(b.keys, flow.Key{Grain: key, Name: t.Name})
		}
	}
	for _, name := range b.routed.Actors(row) {
		typ, _, _ := strings.Cut(name, "/")
		b.keys = append(b.keys, flow.Key{Grain: b.app + "/" + name, Name: typ, Actor: true})
	}
}

func fallbackID(req *appv1.SendEventsRequest, index int) string {
	switch {
	case req.BatchId != "":
		return req.BatchId + "/" + strconv.Itoa(index)
	case len(req.FallbackIds) > 0:
		return req.FallbackIds[index]
	}
	return ""
}

// TooManyEvents refuses a request with more than [registry.MaxRequestEvents].
func TooManyEvents() error {
	return answer.Invalid(answer.TooManyEvents, "events", "at most %d are allowed; send several requests",
		registry.MaxRequestEvents)
}

func checkSize(events []string) error {
	if len(events) > registry.MaxRequestEvents {
		return TooManyEvents()
	}
	size := 0
	for _, json := range events {
		size += len(json)
	}
	if size > intake.MaxBytes {
		return answer.Invalid(answer.RequestTooLarge, "events", "have %d bytes; at most %d are allowed", size,
			intake.MaxBytes)
	}
	return nil
}

func checkFallbackIDs(req *appv1.SendEventsRequest) error {
	ids := req.GetFallbackIds()
	if len(ids) > 0 && (len(ids) != len(req.Events) || req.BatchId != "") {
		return answer.Invalid(registry.InvalidEvent, "fallback_ids", "needs one value for each event, and no batch_id")
	}
	for i, id := range ids {
		if !intake.Plain(id, MaxBatchIDBytes) {
			return answer.Invalid(registry.InvalidEvent, fmt.Sprintf("fallback_ids[%d]", i),
				"must be at most %d bytes of UTF-8 without control characters", MaxBatchIDBytes)
		}
	}
	return nil
}
