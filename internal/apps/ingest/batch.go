package ingest

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/internal/apps/capability"
	"github.com/granary-dev/granary/internal/apps/faultcount"
	"github.com/granary-dev/granary/internal/apps/registry"
	"github.com/granary-dev/granary/internal/cluster/shardcall"
	"github.com/granary-dev/granary/internal/kinds/app"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	// MaxBatchIDBytes bounds the ids that stand in for those of events.
	MaxBatchIDBytes  = 200
	maxImportIDBytes = 64
	// maxPayloadSlab bounds the memory that the payloads of small events share.
	maxPayloadSlab = 32 << 10
	// maxCommitSteps bounds the work of the expressions in one commit, during which a shard runs no other turn. It takes
	// about a fifth of a second.
	maxCommitSteps = 20_000_000
)

// Batch is checked events of one app and type.
type Batch struct {
	service *Service
	app     string
	loaded  *registry.App
	// declared checks events, and routed finds their owners. They differ during a backfill.
	declared, routed *plan.Event
	// source is the scope of ids. It differs from that of a deleted app, whose ids the shards still remember.
	source   string
	template actors.Event
	events   []actors.Event
	former   []formerOwner
	// importID is empty unless the events can be undone.
	importID string
	// applied caches the event as earlier versions declared it, by their apply times.
	applied map[int64]*plan.Event
	// messages and payloads are spare memory for further events.
	messages []pb.Event
	payloads []byte
	// steps is the estimate for the costliest event.
	steps int64
	// version is the number of the active one.
	version uint32
	// history, live, decides and ordered must be set before the first event.
	history, live, decides, ordered bool
	// An ordered batch keeps each event's row. The index of an event moves from unscheduled to waves, and then to running.
	rows        []plan.Row
	unscheduled []int
	waves       [][]int
	// faults is nil for events that are not live.
	faults *faultcount.Event

	caller  shardcall.Caller
	options shardcall.CommitOptions
	waitAll bool
	// running has the indexes of the current wave's events, and finished counts those that have their result.
	running  []int
	finished int
	commits  []*shardcall.Commit
	results  []actors.Result
	err      error
}

// NewBatch returns an empty batch.
func (s *Service) NewBatch(ctx context.Context, name, event string) (*Batch, error) {
	a, err := s.Apps.Load(ctx, name)
	if err != nil {
		return nil, err
	}
	b := &Batch{service: s, app: name, loaded: a, declared: a.Newest().Event(event), routed: a.Event(event),
		version: a.Active.Number}
	if b.routed == nil {
		return nil, registry.Unknown(registry.UnknownEvent, "event", event, spec.Names(a.Newest().Events))
	} else if b.declared == nil {
		b.declared = b.routed
	}
	if by := b.routed.ShownBy; by != "" {
		return nil, answer.Invalid(registry.InvalidEvent, "event", "%s cannot be sent; ranking %s makes it", event, by)
	}
	b.live = b.can(capability.LiveEvents) && b.routed.Decider != nil
	if b.source = event; a.State.Deletions > 0 {
		b.source += "@" + strconv.FormatUint(uint64(a.State.Deletions), 10)
	}
	b.faults = s.Apps.FaultCounter(name, b.declared, b.routed.Decider)
	b.template.Kind, b.template.Type, err = s.Grains.EventType(app.EntityKind, app.EventType)
	return b, err
}

func (b *Batch) can(c capability.Capability) bool { return c.ActiveIn(b.service.Grains.Catalog) }

// Add checks an event and appends it. If the event has no id of its own, it is deduplicated by fallbackID, if any.
func (b *Batch) Add(json, fallbackID string) *plan.FieldError {
	row, fault := b.declared.Check(json, b.service.Apps.Now())
	if fault != nil {
		fault = b.redactFault(json, fault)
	} else if !b.can(capability.LenientValues) {
		fault = b.declared.CheckPlain(json)
	}
	routed := row
	if fault == nil && b.routed != b.declared {
		routed = b.routed.Read(json)
		fault = b.routed.CheckDecidable(json, routed)
	}
	b.faults.Checked(row, fault)
	if fault != nil {
		b.service.Apps.Count(b.app, registry.Refused, 1)
		return fault
	}
	row = routed
	e := b.newEvent(b.storedText(json))
	if e.ID, e.Source = b.routed.ID(row), b.source; e.ID == "" && fallbackID != "" {
		e.ID, e.Source = fallbackID, b.source+"#"
	}
	spread := xxhash.Sum64String(e.ID)
	if e.ID == "" {
		e.Source, spread = "", xxhash.Sum64String(json)
	}
	if at := b.routed.Time(row, -1); at >= 0 {
		e.Time = max(1, at*1000) // 0 would mean none
	}
	e.Key = b.routed.OwnerKey(row, spread)
	b.noteFormerOwners(&e, json, spread)
	if b.ordered {
		b.rows = append(b.rows, row)
		b.unscheduled = append(b.unscheduled, len(b.events))
	}
	b.steps = max(b.steps, b.routed.Steps(row))
	b.events = append(b.events, e)
	return nil
}

// App returns the copy of the app that checks the events.
func (b *Batch) App() *registry.App { return b.loaded }

// Last returns the event that was added last, which the caller may complete before the commit.
func (b *Batch) Last() *actors.Event { return &b.events[len(b.events)-1] }

// newEvent returns an event with its message and payload.
func (b *Batch) newEvent(json string) actors.Event {
	expected := max(1, cap(b.events)-len(b.events))
	if len(b.messages) == 0 {
		b.messages = make([]pb.Event, expected)
	}
	m := &b.messages[0]
	m.Type, m.Json, m.History, m.Live, m.ImportId = b.routed.Name, json, b.history, b.live, b.importID
	size := m.SizeVT()
	if len(b.payloads) < size {
		b.payloads = make([]byte, max(size, min(size*expected, maxPayloadSlab)))
	}
	e := b.template
	e.Message, e.Payload = m, b.payloads[:size:size]
	_, _ = m.MarshalToSizedBufferVT(e.Payload) // it cannot fail
	b.messages, b.payloads = b.messages[1:], b.payloads[size:]
	return e
}

// Start passes the events to their owners. With bulk, it waits for room instead of being refused. With waitAll,
// [Batch.Wait] also waits for the other entities.
func (b *Batch) Start(ctx context.Context, bulk, waitAll bool) {
	b.StartVia(ctx, b.service.Grains.Router, bulk, waitAll)
}

// StartVia is [Batch.Start] with another router, which may delay the events.
func (b *Batch) StartVia(ctx context.Context, router routing.Router, bulk, waitAll bool) {
	b.waitAll, b.caller = waitAll, shardcall.Caller{Router: router, Clock: b.service.Grains.Clock}
	b.options = shardcall.CommitOptions{Replies: waitAll || b.routed.Decider != nil,
		Started: bulk || len(b.events) > registry.MaxEvents}
	b.err = b.routeRetries(ctx)
	if b.err != nil {
		return
	}
	if b.ordered {
		b.results = make([]actors.Result, len(b.events))
		b.startWave(ctx)
		return
	}
	b.startCommits(ctx, b.events)
}

// startCommits commits costly events in small parts, one after another, so that other apps get their turns in between.
func (b *Batch) startCommits(ctx context.Context, all []actors.Event) {
	size := int(min(registry.MaxEvents, max(1, maxCommitSteps/(1+b.steps))))
	for events := range slices.Chunk(all, size) {
		if size < registry.MaxEvents && len(b.commits) > 0 {
			b.AwaitCommit(ctx)
			b.options.Started = true
		}
		if b.err != nil {
			return
		}
		b.commits = append(b.commits, b.caller.StartCommit(ctx, events, b.options))
	}
}

func (b *Batch) startWave(ctx context.Context) {
	b.detachPrefetched(b.running)
	if len(b.waves) == 0 {
		b.waves = b.schedule(ctx)
	}
	b.running, b.waves = b.waves[0], b.waves[1:]
	b.finished = 0
	events := make([]actors.Event, len(b.running))
	for n, i := range b.running {
		events[n] = b.events[i]
	}
	b.startCommits(ctx, events)
	b.options.Started = true
}

// AwaitCommit returns when the owners have committed the events that have started, or have failed to. [Batch.Wait] has
// the outcome.
func (b *Batch) AwaitCommit(ctx context.Context) {
	for ; len(b.commits) > 0 && b.err == nil; b.commits = b.commits[1:] {
		var results []actors.Result
		results, b.err = b.commits[0].Wait(ctx)
		switch {
		case b.ordered:
			for _, r := range results {
				b.results[b.running[b.finished]] = r
				b.finished++
			}
		case b.results == nil:
			b.results = results
		default:
			b.results = append(b.results, results...)
		}
	}
}

// Wait returns the outcome of the events. Call it once.
func (b *Batch) Wait(ctx context.Context) (_ *appv1.SendEventsResponse, err error) {
	for b.AwaitCommit(ctx); b.err == nil && len(b.waves)+len(b.unscheduled) > 0; b.AwaitCommit(ctx) {
		if err := b.awaitEntities(ctx, b.running); err != nil && ctx.Err() != nil {
			return nil, err
		} else if err != nil {
			return nil, answer.Outcome(actors.Unavailable,
				"only some of the events are stored, because a shard of their entities is unavailable; send them again")
		}
		b.startWave(ctx)
	}
	if b.err == nil {
		b.err = b.resolveRetries(ctx)
	}
	if b.err != nil {
		return nil, b.err
	}
	res := &appv1.SendEventsResponse{Undoable: b.importID != ""}
	for i, r := range b.results {
		switch {
		case r.Outcome == actors.Conflict:
			res.Conflicts = append(res.Conflicts, uint32(i))
		case r.Outcome != actors.Folded:
			return nil, answer.Outcome(r.Outcome, r.Reason).In(fmt.Sprintf("events[%d]: ", i))
		case r.Duplicate:
			res.Duplicates = append(res.Duplicates, uint32(i))
		default:
			res.Accepted++
			b.faults.Decided(r.Reply, b.version)
		}
	}
	b.service.Apps.Count(b.app, registry.Accepted, int(res.Accepted))
	b.service.Apps.Count(b.app, registry.Duplicate, len(res.Duplicates))
	b.service.Apps.Count(b.app, registry.Conflict, len(res.Conflicts))
	if b.waitAll {
		for i := 0; !b.ordered && i < len(b.events); i++ {
			b.running = append(b.running, i)
		}
		err = b.awaitEntities(ctx, b.running)
	}
	if b.decides && err == nil {
		res.Decisions, err = b.decisions(ctx)
	} else if b.waitAll && b.routed.Decider != nil && err == nil {
		res.Incomplete, err = b.incomplete(ctx)
	}
	return res, err
}
