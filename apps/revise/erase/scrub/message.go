package scrub

import (
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	actorv1 "github.com/granary-dev/granary/proto/granary/actor/v1"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// treatment returns the new value of a field, or of one of its elements. An element that becomes empty is removed.
type treatment func(*edit, string) string

// treatments has the fields of strings and bytes that may have users' data. [edit.message] handles those whose
// meaning depends on another field.
var treatments map[protoreflect.FullName]treatment

func init() {
	treatments = map[protoreflect.FullName]treatment{}
	treat := func(t treatment, fields ...protoreflect.FullName) {
		for _, name := range fields {
			treatments["granary."+name] = t
		}
	}
	treat((*edit).text,
		"app.v1.Decision.id", "app.v1.Labelled.id", "app.v1.Ranking.id", "entity.v1.Routing.id",
		"entity.v1.Routing.pending_id", "entity.v1.Recheck.id", "entity.v1.Lines.id", "entity.v1.Label.alias_of",
		"entity.v1.Stored.undecided_id")
	treat((*edit).copiedText, "app.v1.Value.string_value", "app.v1.ListLookup.key", "app.v1.ListLookup.entry")
	treat((*edit).itemKey, "app.v1.RankedItem.key")
	treat((*edit).prose,
		"app.v1.Labelled.note", "entity.v1.MarkReview.note", "entity.v1.RetractEvent.freed_id", "entity.v1.FreeID.id",
		"entity.v1.TimerProgress.drop_reason", "entity.v1.TimerProgress.unstarted_reason",
		"entity.v1.TimerNote.unstarted_reason", "actor.v1.Failed.reason", "actor.v1.Incident.reason",
		"actor.v1.Outbox.failure", "actor.v1.Due.failure", "actor.v1.Attempted.failure", "actor.v1.Pause.reason",
		"actor.v1.Request.idempotency_key", "actor.v1.Timer.name", "actor.v1.Waiter.failure", "actor.v1.Step.failure",
		"actor.v1.Answer.error", "actor.v1.Dropped.reason")
	treat(grainKey(app.EntityKind),
		"entity.v1.Delivery.key", "entity.v1.Combined.key", "entity.v1.Flag.entities", "entity.v1.Open.owner",
		"entity.v1.Fetch.owner", "entity.v1.WaitingRetraction.owner", "entity.v1.RecordRef.owner")
	treat(grainKey(app.CaseKind),
		"entity.v1.Labelling.key", "entity.v1.Opening.key", "entity.v1.Mark.case", "entity.v1.RetractEvent.cases")
	treat((*edit).caller, "actor.v1.Waiter.caller", "actor.v1.Outbound.caller")
	treat((*edit).grainName, "entity.v1.ResolveReview.owner")
	treat((*edit).actorName,
		"entity.v1.Sender.actor", "entity.v1.Notice.actors", "actor.v1.Request.to", "actor.v1.Answer.to")
	treat((*edit).clientAt, "actor.v1.Chain.client_at")
	treat((*edit).samples,
		"entity.v1.Update.samples", "entity.v1.Routing.own", "entity.v1.RetractEvent.own")
	treat((*edit).deliveries, "entity.v1.Routing.deliveries")
	treat((*edit).values,
		"entity.v1.Judgment.values", "entity.v1.Recheck.values", "entity.v1.Mark.supplied", "entity.v1.Open.supplied",
		"entity.v1.KeepValues.supplied", "entity.v1.Ranked.values", "entity.v1.Ranked.item_values")
	treat((*edit).scriptJSON,
		"entity.v1.Notice.args", "actor.v1.Timer.args", "actor.v1.Request.args", "actor.v1.Request.keep",
		"actor.v1.Call.args", "actor.v1.Result.text", "actor.v1.Answer.json", "actor.v1.Failed.args",
		"actor.v1.Outcome.text", "actor.v1.Outcome.published", "actor.v1.Change.json",
		"actor.v1.Http.path", "actor.v1.Http.query", "actor.v1.Http.headers")
	treat((*edit).memberName, "actor.v1.Change.path")
}

// message edits a message and all that it contains.
func (e *edit) message(m protoreflect.Message) {
	late, linked := e.late, e.linked
	defer func() { e.late, e.linked = late, linked }()
	switch v := m.Interface().(type) {
	case *pb.Event:
		e.event(v)
	case *pb.Open:
		e.late = v.Arrived > e.scope.Through
	case *pb.Recheck:
		e.late = v.Arrived > e.scope.Through
	case *pb.Lines:
		e.lines(v)
	case *appv1.Decided:
		v.Json, _ = e.eventJSON(v.Event, v.Json)
	case *pb.Entity:
		e.entity(v)
		return
	case *pb.Series:
		e.eraser().Series(v)
		return
	case *actorv1.Node:
		e.node(v)
		return
	case *actorv1.Incidents:
		e.incidents(v)
	case *appv1.ActorMessage:
		e.published(v)
	default:
		e.messaging(v)
	}
	m.Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		treat := treatments[field.FullName()]
		switch {
		case field.IsMap():
		case field.IsList():
			e.list(value.List(), field, treat)
		case field.Message() != nil:
			e.message(value.Message())
		case treat != nil:
			m.Set(field, e.apply(treat, value))
		}
		return true
	})
}

// list removes the elements that lose their text or their key.
func (e *edit) list(list protoreflect.List, field protoreflect.FieldDescriptor, treat treatment) {
	if treat == nil && field.Message() == nil {
		return
	}
	kept := 0
	for i := range list.Len() {
		element := list.Get(i)
		had := identifies(element)
		if treat != nil {
			element = e.apply(treat, element)
		} else {
			e.message(element.Message())
		}
		if !had || identifies(element) {
			list.Set(kept, element)
			kept++
		}
	}
	list.Truncate(kept)
}

// identifies reports whether an element of a list is a text, or has the key of the grain that it is for.
func identifies(element protoreflect.Value) bool {
	if text, ok := element.Interface().(string); ok {
		return text != ""
	}
	m, ok := element.Interface().(protoreflect.Message)
	if !ok {
		return false
	}
	switch v := m.Interface().(type) {
	case *pb.Delivery, *pb.Combined, *pb.Labelling, *pb.Opening:
		return v.(interface{ GetKey() string }).GetKey() != ""
	}
	return false
}

func (e *edit) apply(treat treatment, value protoreflect.Value) protoreflect.Value {
	if data, ok := value.Interface().([]byte); ok {
		return protoreflect.ValueOfBytes([]byte(treat(e, string(data))))
	}
	return protoreflect.ValueOfString(treat(e, value.String()))
}

func (e *edit) entity(state *pb.Entity) {
	e.fail(e.eraser().Entity(state))
	if e.Changed {
		aggregate.Change(state, true, nil, nil, nil) // packs it again
	}
}

func (e *edit) eraser() aggregate.Eraser {
	return aggregate.Eraser{Paired: e.scope.PairedSeries, Erases: func(series uint32, text string) bool {
		if e.late || !e.texts[text] && (!e.isKey(text) || slices.Contains(e.scope.OtherSeries, series)) {
			return false
		}
		e.Changed, e.InSamples = true, append(e.InSamples, text)
		return true
	}}
}
