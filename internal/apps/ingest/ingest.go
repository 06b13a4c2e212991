// Package ingest checks the events of apps, commits them to their owners and returns their decisions.
package ingest

import (
	"context"
	"fmt"
	"strconv"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/gateway/intake"
	"github.com/granary-dev/granary/internal/apps/barrier"
	"github.com/granary-dev/granary/internal/apps/capability"
	"github.com/granary-dev/granary/internal/apps/registry"
	"github.com/granary-dev/granary/internal/cluster/shardcall"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Service takes events from requests and subscriptions.
type Service struct {
	Grains  *shardcall.Grains
	Apps    *registry.Registry
	Barrier *barrier.Waiter
}

// Send is AppService.SendEvents.
func (s *Service) Send(ctx context.Context, req *appv1.SendEventsRequest) (*appv1.SendEventsResponse, error) {
	b, err := s.Prepare(ctx, req)
	if err != nil {
		return nil, err
	}
	b.Start(ctx, false, req.WaitAll)
	return b.Wait(ctx)
}

// Prepare checks a request. One invalid event refuses all.
func (s *Service) Prepare(ctx context.Context, req *appv1.SendEventsRequest) (*Batch, error) {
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
	var refusal *answer.Refusal
	for i, json := range req.Events {
		id := ""
		if req.BatchId != "" {
			id = req.BatchId + "/" + strconv.Itoa(i)
		} else if len(req.FallbackIds) > 0 {
			id = req.FallbackIds[i]
		}
		if fault := b.Add(json, id); fault != nil && refusal == nil {
			refusal = registry.ErrInvalidEvent(fmt.Sprintf("events[%d]", i), fault)
		} else if fault != nil {
			refusal.Violations = append(refusal.Violations,
				registry.ErrInvalidEvent(fmt.Sprintf("events[%d]", i), fault).Violations...)
		}
	}
	if refusal != nil {
		return nil, refusal
	}
	return b, nil
}

func (b *Batch) configure(req *appv1.SendEventsRequest) error {
	if !intake.Plain(req.ImportId, maxImportIDBytes) {
		return answer.Invalid(registry.InvalidEvent, "import_id",
			"must be at most %d bytes of UTF-8 without control characters",
			maxImportIDBytes)
	}
	if req.ImportId != "" && b.can(capability.Retraction) {
		b.importID = req.ImportId
	}
	b.events = make([]actors.Event, 0, len(req.Events))
	if req.History || req.FromFile {
		b.faults = nil
	}
	b.history = req.History
	inWaves := req.WaitAll && len(req.Events) > 1
	b.live = b.live && !req.History && !req.FromFile && !inWaves
	if b.routed.Decider == nil {
		return nil
	}
	b.decides = !req.OmitDecisions
	if b.decides && len(req.Events)*len(b.routed.Columns) > maxDecisionValues {
		return answer.Invalid(answer.TooManyEvents, "events", "their decisions would have more than %d values; send at "+
			"most %d, or omit the decisions", maxDecisionValues, maxDecisionValues/len(b.routed.Columns))
	}
	b.ordered = inWaves
	return nil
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
