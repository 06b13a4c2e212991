// Package render converts journal records and payloads into the messages of the API, as protobuf, JSON or both.
package render

import (
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/actorjson"
	"github.com/granary-dev/granary/grains/app/decided"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/internal/pbjson"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

// CheckFormat refuses an unknown format.
func CheckFormat(format v1.StateFormat) *answer.Refusal {
	if _, known := v1.StateFormat_name[int32(format)]; !known {
		return answer.Invalid(answer.InvalidFormat, "format", "unknown state format %d", format)
	}
	return nil
}

// Time converts a journal time.
func Time(micros int64) *timestamppb.Timestamp { return timestamppb.New(time.UnixMicro(micros)) }

// Record converts a record of the history h.
func Record(
	c *grains.Catalog, h *actors.History, r *actors.HistoryRecord, format v1.StateFormat,
) *v1.HistoryRecord {
	position := entry.Position{Lineage: h.Lineage, Index: r.Index, Ordinal: r.Ordinal}
	out := &v1.HistoryRecord{
		Seq: r.Seq, Position: answer.Position(position), Time: Time(r.Time), Type: r.Event, Id: string(r.ID),
		Source:   r.Source,
		Producer: r.Producer, ProducerSequence: r.Sequence, Cause: answer.Position(r.Cause), Hops: uint32(r.Hops),
		Reminder: r.Timer, Reply: historyReply(decided.Reply(&r.Record), format), Outcome: recordOutcome(r.Type),
		Reason: strings.ToValidUTF8(string(r.Reason), "?"), LogicVersion: r.Logic,
		Value: turnValue(h.Kind, &r.Record, format),
	}
	if format != v1.StateFormat_STATE_FORMAT_JSON {
		out.PayloadProtobuf = r.Payload
	}
	if format != v1.StateFormat_STATE_FORMAT_PROTOBUF {
		out.Payload = PayloadJSON(h.Kind, r.Event, r.Payload)
	}
	if r.EventTime != 0 {
		out.EventTime = timestamppb.New(time.Unix(0, r.EventTime))
	}
	if r.Sender.Kind != "" {
		out.Sender = r.Sender.Kind + "/" + string(r.Sender.Key)
	}
	if len(r.Headers) > 0 {
		out.Headers = make(map[string]string, len(r.Headers))
		for _, a := range r.Headers {
			out.Headers[string(a.Name)] = string(a.Value)
		}
	}
	for _, effect := range r.Effects {
		effect.Payload = decided.Payload(&r.Record, &effect)
		if e := historyEffect(c, h.Kind, &effect, format); e != nil {
			out.Effects = append(out.Effects, e)
		}
	}
	return out
}

func recordOutcome(t entry.Type) v1.RecordOutcome {
	switch t {
	case entry.Input, entry.Timer:
		return v1.RecordOutcome_RECORD_OUTCOME_FOLDED
	case entry.Replacement:
		return v1.RecordOutcome_RECORD_OUTCOME_STATE_REPLACED
	case entry.Tombstone:
		return v1.RecordOutcome_RECORD_OUTCOME_DELETED
	case entry.Void:
		return v1.RecordOutcome_RECORD_OUTCOME_REJECTED
	case entry.DeadLetter:
		return v1.RecordOutcome_RECORD_OUTCOME_DEAD_LETTERED
	}
	return v1.RecordOutcome_RECORD_OUTCOME_UNSPECIFIED
}

// historyEffect is an effect of a turn of a kind as the API of this version knows it, or nil.
func historyEffect(
	c *grains.Catalog, kind *grains.Definition, e *entry.Effect, format v1.StateFormat,
) *v1.HistoryEffect {
	switch e.Type {
	case entry.Send:
		if len(e.Token) > 0 {
			return answerEffect(e, format)
		}
		send := &v1.SendEffect{Grain: e.Kind + "/" + string(e.Key), Type: e.Event}
		if format != v1.StateFormat_STATE_FORMAT_JSON {
			send.PayloadProtobuf = e.Payload
		}
		if to, ok := c.Kind(e.Kind); ok && format != v1.StateFormat_STATE_FORMAT_PROTOBUF {
			send.Payload = PayloadJSON(to, e.Event, e.Payload)
		}
		return &v1.HistoryEffect{Effect: &v1.HistoryEffect_Send{Send: send}}
	case entry.Remind:
		remind := &v1.RemindEffect{Id: e.Timer, Due: Time(e.Due), Every: Interval(e.Every), Type: e.Event}
		if format != v1.StateFormat_STATE_FORMAT_JSON {
			remind.PayloadProtobuf = e.Payload
		}
		if format != v1.StateFormat_STATE_FORMAT_PROTOBUF {
			remind.Payload = PayloadJSON(kind, e.Event, e.Payload)
		}
		return &v1.HistoryEffect{Effect: &v1.HistoryEffect_Remind{Remind: remind}}
	case entry.Cancel:
		return &v1.HistoryEffect{Effect: &v1.HistoryEffect_Cancel{Cancel: &v1.CancelEffect{Id: e.Timer}}}
	case entry.Publish:
		publish := &v1.PublishEffect{Stream: e.Stream, Type: e.Event}
		publish.Payload, publish.PayloadProtobuf = InFormat(e.Event, e.Payload, format)
		return &v1.HistoryEffect{Effect: &v1.HistoryEffect_Publish{Publish: publish}}
	case entry.Defer:
		return &v1.HistoryEffect{Effect: &v1.HistoryEffect_Defer{Defer: &v1.DeferEffect{}}}
	}
	return nil
}

func answerEffect(e *entry.Effect, format v1.StateFormat) *v1.HistoryEffect {
	a := &v1.AnswerEffect{Grain: e.Kind + "/" + string(e.Key), Type: e.Event}
	_, a.Seq, _ = grains.ParseToken(string(e.Token))
	a.Payload, a.PayloadProtobuf = InFormat(e.Event, e.Payload, format)
	return &v1.HistoryEffect{Effect: &v1.HistoryEffect_Answer{Answer: a}}
}

// Interval is the time between the firings of a reminder, in microseconds; nil for one that fires once.
func Interval(every int64) *durationpb.Duration {
	if every == 0 {
		return nil
	}
	return durationpb.New(time.Duration(every) * time.Microsecond)
}

// historyReply is a journaled reply; nil where there is none.
func historyReply(reply []byte, format v1.StateFormat) *v1.HistoryReply {
	a := ReplyAny(reply)
	if a == nil {
		return nil
	}
	out := &v1.HistoryReply{Type: string(a.MessageName())}
	out.Payload, out.PayloadProtobuf = InFormat(out.Type, a.GetValue(), format)
	return out
}

// turnValue returns the value that a turn journaled, or nil. It has no type if this binary lacks the handler.
func turnValue(kind *grains.Definition, r *entry.Record, format v1.StateFormat) *v1.HistoryReply {
	value := r.Value()
	if value == nil {
		return nil
	}
	out := &v1.HistoryReply{}
	if event, ok := kind.AtLeast(r.Logic).Event(r.Event); ok {
		out.Type = event.ValueType()
	}
	out.Payload, out.PayloadProtobuf = InFormat(out.Type, value, format)
	return out
}

// ReplyAny decodes a journaled reply; nil where there is none.
func ReplyAny(reply []byte) *anypb.Any {
	if len(reply) == 0 {
		return nil
	}
	a := &anypb.Any{}
	if proto.Unmarshal(reply, a) != nil {
		return nil
	}
	return a
}

// InFormat is a message that is no event of a kind, as it was asked for.
func InFormat(name string, payload []byte, format v1.StateFormat) (asJSON *structpb.Struct, asProtobuf []byte) {
	if format != v1.StateFormat_STATE_FORMAT_JSON {
		asProtobuf = payload
	}
	if format != v1.StateFormat_STATE_FORMAT_PROTOBUF {
		asJSON = MessageJSON(name, payload)
	}
	return asJSON, asProtobuf
}

// MessageJSON is a message of any type that is compiled in, as JSON; nil for others.
func MessageJSON(name string, payload []byte) *structpb.Struct {
	t, err := protoregistry.GlobalTypes.FindMessageByURL(name)
	if err != nil {
		return nil
	}
	m := t.New().Interface()
	if (proto.UnmarshalOptions{RecursionLimit: 64}).Unmarshal(payload, m) != nil {
		return nil
	}
	return JSON(m)
}

// PayloadJSON is a journaled payload as JSON; nil when this node does not know its type.
func PayloadJSON(kind *grains.Definition, event string, payload []byte) *structpb.Struct {
	t, ok := kind.Event(event)
	for earlier := kind.Earlier(); !ok && len(earlier) > 0; earlier = earlier[:len(earlier)-1] {
		t, ok = earlier[len(earlier)-1].Event(event) // one that the present version does not take any more
	}
	if !ok {
		return nil
	}
	m, err := t.Decode(payload)
	if err != nil {
		return nil
	}
	return JSON(m)
}

// JSON is a message in the canonical JSON mapping, except for [actorjson.Readable]; nil where that is not an object, or
// where the message holds an Any of a type that this binary does not know.
func JSON(m proto.Message) *structpb.Struct {
	text, err := pbjson.Marshal(actorjson.Readable(m))
	if err != nil {
		return nil
	}
	out := &structpb.Struct{}
	if err := protojson.Unmarshal(text, out); err != nil {
		return nil
	}
	return out
}
