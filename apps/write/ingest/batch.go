package ingest

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/registry/faultcount"
	"github.com/granary-dev/granary/cluster/capacity/flow"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/dropped"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/auth"
	"github.com/granary-dev/granary/messaging/ordered"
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

// Batch is checked events of one app and type, which commit at once.
type Batch struct {
	service *Service
	app     string
	loaded  *registry.App
	// request is nil for the events of a subscription or a ranking.
	request *appv1.SendEventsRequest
	// declared checks events, and routed finds their owners. They differ during a backfill.
	declared, routed *plan.Event
	// source is the scope of ids. It differs from that of a deleted app, whose ids the shards still remember.
	source string
	header header
	events []actors.Event
	former []possibleOwner
	// applied caches the event as earlier versions declared it, by their apply times.
	applied map[int64]*plan.Event
	// messages and payloads are spare memory for further events.
	messages []pb.Event
	payloads []byte
	// steps is the estimate for the costliest event.
	steps int64
	// sent is nil unless an actor has sent the events.
	sent []Sent
	keys []flow.Key
	// sender and redacted are as in [ordered.Event].
	sender   ordered.Sender
	redacted bool
	// skipsMarks says that no label of the running events is worth waiting for.
	skipsMarks bool
	// faults is nil for events that are not live.
	faults *faultcount.Event
	// dropped may be nil.
	dropped *dropped.Names
	// warnings are for the response.
	warnings []string
	// attributes are those of a replacing event. They are compiled when first needed.
	attributes []plan.Attribute

	caller  shardcall.Caller
	options shardcall.CommitOptions
	// pipelined is set by [Request.Pipeline]. attempts is nil unless the events may be postponed.
	pipelined bool
	attempts  *attempts
	// started is the time before the first commit.
	started int64
	// running has the indexes of the events that started last, and finished counts those that have their result.
	running  []int
	finished int
	commits  []*shardcall.Commit
	results  []actors.Result
	err      error
}

// header is what all events of a batch share. The fields are those of [actors.Event] and [pb.Event].
type header struct {
	Kind                     *grains.Definition
	Type                     *grains.EventType
	History, Live, ForActors bool
	ImportID                 string
	LaggingFeeds             []string
}

// NewBatch returns an empty batch.
func (s *Service) NewBatch(ctx context.Context, name, event string) (*Batch, error) {
	a, err := s.Apps.Load(ctx, name)
	if err != nil {
		return nil, err
	}
	if err := checkSendable(a, event); err != nil {
		return nil, err
	}
	return s.newBatch(a, event)
}

// checkSendable refuses the timers and lines, which only the cluster makes.
func checkSendable(a *registry.App, event string) error {
	e := cmp.Or(a.Newest().Event(event), a.Event(event))
	if e == nil || e.Parent == "" {
		return nil
	}
	return answer.Invalid(registry.InvalidEvent, "event", "%s", spec.WhyNotSent(e.EventSpec))
}

func errUnknownEvent(a *registry.App, event string) error {
	return registry.Unknown(answer.UnknownEvent, "event", event, spec.Names(a.Newest().Events))
}

func (s *Service) newBatch(a *registry.App, event string) (_ *Batch, err error) {
	name := a.Active.Spec.App
	b := &Batch{service: s, app: name, loaded: a, declared: a.Newest().Event(event), routed: a.Event(event)}
	if b.routed == nil {
		return nil, errUnknownEvent(a, event)
	} else if b.declared == nil {
		b.declared = b.routed
	}
	if by := b.routed.ShownBy; by != "" {
		return nil, answer.Invalid(registry.InvalidEvent, "event", "%s cannot be sent; ranking %s makes it", event, by)
	}
	b.header.Live = b.decides()
	b.header.ForActors = b.routed.Listeners != nil
	if b.source = event; a.State.Deletions > 0 {
		b.source += "@" + strconv.FormatUint(uint64(a.State.Deletions), 10)
	}
	b.faults = s.Apps.FaultCounter(name, b.declared, b.routed.Decider)
	b.dropped = b.faults.Dropped()
	b.header.Kind, b.header.Type, err = s.Grains.EventType(app.EntityKind, app.EventType)
	return b, err
}

// Add checks events, and appends the valid ones and the retries that an earlier version has accepted. It passes each
// event's index to report, with its row or its fault. An event without an id is deduplicated by any fallback id.
func (b *Batch) Add(ctx context.Context, events []string, fallbackID func(int) string,
	report func(int, plan.Row, *plan.FieldError),
) (err error) {
	var stored []bool // looked up at the first fault
	for i, sent := range events {
		sent = auth.RedactKeys(sent) // some senders repeat their credential in the body
		json, unreadTime := b.withLabelTime(sent)
		declared, row, fault := b.check(json)
		fault = cmp.Or(fault, unreadTime)
		if fault != nil && fault.Field == spec.LabelTimeField && json != sent {
			fault.Field = plan.LabelTimeAlias
		}
		if fault != nil && stored == nil {
			stored, err = b.findRetries(ctx, events, fallbackID)
		}
		switch {
		case err != nil:
			return err
		case fault == nil:
			b.faults.Checked(declared, nil)
			b.warnOfNulls(json, declared)
			b.service.Items.Add(b.app, b.header.ImportID, b.routed, row)
		case stored[i]:
			row, fault = b.routed.Read(json), nil
		default:
			b.faults.Checked(declared, fault)
			b.service.Apps.Count(b.app, registry.Refused, 1)
		}
		if fault == nil {
			b.append(json, fallbackID(i), row)
		}
		report(i, row, fault)
	}
	return nil
}

// withLabelTime leaves the rows of a file as they are, because an import chooses the column of the time.
func (b *Batch) withLabelTime(json string) (string, *plan.FieldError) {
	if b.request.GetFromFile() {
		return json, nil
	}
	return b.declared.WithLabelTime(json)
}

// warnOfNulls finds an update of a record that seems to clear a value, and does not.
func (b *Batch) warnOfNulls(json string, row plan.Row) {
	if !b.declared.Replaces || b.warnings != nil || !strings.Contains(json, "null") {
		return
	}
	if b.attributes == nil {
		_, b.attributes = plan.AttributesOf(b.declared)
	}
	for _, a := range b.attributes {
		if a.IgnoresNull(json, row) {
			b.warnings = append(b.warnings, fmt.Sprintf("%s is null, but the feature %s keeps its value, because the event "+
				"does not meet its where (%s); to clear it, send the whole record", a.Field.Name, a.Name, a.Where))
		}
	}
}

// check returns an event's fields in the declaring and in the routing version.
func (b *Batch) check(json string) (declared, routed plan.Row, fault *plan.FieldError) {
	if b.redacted {
		declared, fault = b.declared.CheckRedacted(json, b.service.Apps.Now())
	} else {
		declared, fault = b.declared.Check(json, b.service.Apps.Now())
	}
	if fault != nil {
		fault = b.redactFault(json, fault)
	} else if !b.header.History {
		fault = b.declared.CheckLive(declared)
	}
	routed = declared
	if fault == nil && b.routed != b.declared {
		routed = b.routed.Read(json)
		fault = cmp.Or(b.declared.CheckStored(json, b.routed), b.routed.CheckDecidable(json, routed))
	}
	if fault == nil {
		fault = b.loaded.CheckPendingLines(b.routed.Name, json)
	}
	return declared, routed, fault
}

func (b *Batch) append(json, fallbackID string, row plan.Row) {
	stored, shape := b.filter(json)
	e := b.newEvent(stored)
	if b.header.Live && len(json) <= plan.MaxSharedBytes { // the row refers to the sent text
		b.routed.Share(e.Message.(*pb.Event), row)
	}
	if e.ID, e.Source = b.routed.ID(row), b.source; e.ID == "" && fallbackID != "" {
		e.ID, e.Source = auth.RedactKeys(fallbackID), b.source+"#"
	}
	spread := xxhash.Sum64String(e.ID)
	if e.ID == "" {
		e.Source, spread = "", xxhash.Sum64String(json)
	}
	if at := b.routed.Time(row, -1); at >= 0 {
		e.Time = max(1, at*1000) // 0 would mean none
	}
	e.Key = b.routed.OwnerKey(row, spread)
	b.dropped.Add(json, shape, e.Key, b.declared, b.routed)
	b.noteFormerOwners(len(b.events), &e, json, spread)
	b.steps = max(b.steps, b.routed.Steps(row))
	b.events = append(b.events, e)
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
	m.Type, m.Json = b.routed.Name, json
	m.History, m.Live, m.ImportId = b.header.History, b.header.Live, b.header.ImportID
	m.LaggingFeeds, m.ForActors = b.header.LaggingFeeds, b.header.ForActors && !m.History
	if b.sent != nil {
		m.Sender, m.Chain = b.sent[len(b.events)].Sender, b.sent[len(b.events)].Chain
	}
	size := m.SizeVT()
	if len(b.payloads) < size {
		b.payloads = make([]byte, max(size, min(size*expected, maxPayloadSlab)))
	}
	e := actors.Event{Kind: b.header.Kind, Type: b.header.Type, Message: m, Payload: b.payloads[:size:size]}
	_, _ = m.MarshalToSizedBufferVT(e.Payload) // it cannot fail
	b.messages, b.payloads = b.messages[1:], b.payloads[size:]
	return e
}
