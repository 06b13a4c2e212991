package importer

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/client/appstream"
	"github.com/granary-dev/granary/dataset"
	appplan "github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	// appBatchesAhead keeps the node busy while earlier batches wait for their entities.
	appBatchesAhead = 2
	requestEvents   = 1000
	requestBytes    = 1 << 20
	// decidedEvents is lower, for decisions that each wait for the previous one of their keys.
	decidedEvents = 250
	// deliveryWait is how long a node may wait for the entities before it answers.
	deliveryWait = 25 * time.Second
)

const idConflict = "its id has been used with other values; if an import stored those, see granary import ls and " +
	"granary import undo"

// appTarget is the app that an import sends to.
type appTarget struct {
	*appv1.App
	// spec is that of the newest version, and features is the result of [featuresOf] for it.
	spec     *appv1.Spec
	features map[string][]*appv1.Feature
}

// scope keeps out the rows that went into a deleted app of the same name.
func (a *appTarget) scope(event string) string {
	return fmt.Sprintf("%s/%d/", event, a.GetCreateTime().AsTime().UnixMicro())
}

// AppEvents are the rows that a schema has read, and their labels. A row is identified by its id, or else by its owner
// and time.
func AppEvents(s *dataset.Set[dataset.AppEvent], app *appv1.App, schema *dataset.AppSchema, p dataset.LabelProtocol,
) Input {
	event := schema.Event()
	onlyLabels := len(event.Gives) > 0 && len(event.Targets) == 0
	now := time.Now()
	in := newInput(&s.Summary, schema.Timeline(s, p, now), func(e dataset.AppStep) item {
		if e.Label != "" {
			json, logged := e.LabelJSON(), loggedLabel(e)
			return item{line: e.Line, time: e.Time, at: e.At, identity: logged.identity, content: logged.content,
				revisable: true, json: json, size: len(json), label: e.Label,
				gives: []labelValue{newLabelValue(e.Label, e.CaseID, e.Value)}}
		}
		identity := record().Text(e.ID).Text(e.Owner)
		if e.ID == "" {
			identity = identity.Int(e.Time.UnixMicro())
		}
		content := record().Int(e.Content).Int(e.Occurrence)
		return item{line: e.Line, time: e.Time, at: e.At, identity: hash(identity), content: hash(content), json: e.JSON,
			hasID: e.ID != "", size: len(e.JSON), revisable: onlyLabels && e.ID == "", gives: labelsOf(event, e.JSON),
			declared: hashDeclared(event, e.JSON), falseLabels: falseLabels(schema.LabelSteps(e.AppEvent, p, now))}
	})
	newest := cmp.Or(app.Pending, app.Active).Spec
	in.app, in.event = &appTarget{app, newest, featuresOf(newest)}, event
	in.logScope, in.transport, in.provides = in.app.scope(event.Name), newAppStream, []string{event.Name}
	in.snapshot = event.Replaces && !s.Has(event.Id)
	if in.snapshot {
		in.logScope += "snapshot/"
	}
	for _, label := range schema.Labels {
		if s.Has(label) {
			in.provides = append(in.provides, spec.LabelEvent(label))
		}
	}
	return in
}

func hashDeclared(event *appplan.Event, json string) int64 {
	if !event.StoreDeclared {
		return 0
	}
	return hash(record().Text(appplan.OnlyDeclared(json, event)))
}

func labelsOf(event *appplan.Event, json string) (values []labelValue) {
	for _, source := range event.Gives {
		id, label := source.Read(json, 0)
		if label != nil {
			values = append(values, newLabelValue(label.Name, id, label.Value))
		}
	}
	return values
}

// eventType returns the type of an app's event.
func (it *item) eventType() string {
	if it.label != "" {
		return spec.LabelEvent(it.label)
	}
	return it.part.event.Name
}

// appStream sends batches in order. Every request waits for all entities, because a node's barrier covers only its own
// request.
type appStream struct {
	Options
	app string
	// With decided events, one request goes at a time, so that each decision sees the earlier rows and labels.
	decided, merged bool

	stream *appstream.Client
	// open has the unanswered requests, of which the stream has taken the first sent.
	open []*appRequest
	sent int
}

func newAppStream(parts []*part) transport {
	decided := slices.ContainsFunc(parts, func(p *part) bool { return p.event.Decider != nil })
	o := parts[0].Options
	return &appStream{Options: o, app: parts[0].app.Name, decided: decided, merged: len(parts) > 1,
		stream: &appstream.Client{Service: appv1.NewAppServiceClient(o.Conn), RetryFor: o.RetryFor,
			Timeout: o.Timeout + deliveryWait}}
}

func (s *appStream) ahead() int {
	if s.decided {
		return 0
	}
	return appBatchesAhead
}

func (s *appStream) message(r *appRequest) *appv1.SendEventsRequest {
	m := &appv1.SendEventsRequest{App: s.app, Event: r.event, WaitAll: true, History: s.History, OmitDecisions: true,
		FromFile: true, ImportId: r.batch.importID, ListConflicts: true}
	for n, i := range r.items {
		it, id := &r.batch.items[i], ""
		for _, l := range it.falseLabels {
			m.FalseLabels = append(m.FalseLabels, &appv1.FalseLabel{Index: uint32(n), Name: l.name, Time: timestamppb.New(l.at)})
		}
		if !it.hasID {
			id = fmt.Sprintf("import:%x:%s", hash(record().Text(it.part.Source)), r.batch.ids[i])
		}
		m.Events, m.FallbackIds = append(m.Events, it.json), append(m.FallbackIds, id)
	}
	return m
}

func (s *appStream) start(_ context.Context, b *batch) {
	s.open = append(s.open, split(b, s.decided && s.merged)...)
	s.send()
}

func (s *appStream) wait(ctx context.Context, b *batch) ([]outcome, error) {
	outcomes := make([]outcome, len(b.items))
	for len(s.open) > 0 && s.open[0].batch == b {
		if s.sent == 0 && !s.open[0].dropStoredLabels(outcomes) {
			s.open = s.open[1:]
			continue
		}
		s.send()
		result, err := s.stream.Receive(ctx)
		if err != nil {
			return nil, err
		}
		items := s.open[0].items
		if result.GetAccepted() > 0 && !result.GetUndoable() {
			b.items[items[0]].part.untagged = true
		}
		s.open[0].noteStoredLabels(result.GetStoredLabels())
		for _, i := range result.GetDuplicates() {
			outcomes[items[i]].duplicate = true
		}
		for _, i := range result.GetIncomplete() {
			outcomes[items[i]].incomplete = true
		}
		for _, i := range result.GetConflicts() {
			if b.items[items[i]].hasID {
				outcomes[items[i]] = outcome{problem: idConflict}
			} else { // the id stands for the values, which another version has typed, or another run has dated
				outcomes[items[i]].duplicate = true
			}
		}
		s.open, s.sent = s.open[1:], s.sent-1
	}
	return outcomes, nil
}

func (s *appStream) send() {
	for ; s.sent < len(s.open) && (s.sent == 0 || !s.decided); s.sent++ {
		s.stream.Send(s.message(s.open[s.sent]))
	}
}

func (s *appStream) close() { s.stream.Close() }
