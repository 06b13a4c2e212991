// Package decided derives the messages of the stream of decisions. The record of an event has all that its message
// says, so the journal stores an empty one.
package decided

import (
	"bytes"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/persistence/entry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Stream has the decisions of all apps.
const Stream = "app.decisions"

const ownerKind, eventType = "granary.entity", "granary.entity.v1.Event"

// Derived reports whether the message of an effect must be derived from its record.
func Derived(r *entry.Record, e *entry.Effect) bool {
	return len(e.Payload) == 0 && e.Stream == Stream && r.Kind == ownerKind
}

// Payload returns the message of any effect of a record. Readers of streams must use it instead of the effect's field.
func Payload(r *entry.Record, e *entry.Effect) []byte {
	if !Derived(r, e) {
		return e.Payload
	}
	// The turn has decoded both before it was journaled, and encoding cannot fail.
	event, routing := &pb.Event{}, &pb.Routing{}
	_ = event.UnmarshalVTUnsafe(r.Payload)
	_ = routing.UnmarshalVTUnsafe(r.Value())
	app, _, _ := bytes.Cut(r.Key, []byte("/"))
	data, _ := (&appv1.Decided{App: string(app), Event: event.Type, Json: event.Json,
		Time: timestamppb.New(time.UnixMicro(routing.Time)), Decision: routing.Judgment.GetDecision()}).MarshalVT()
	return data
}

// Reply returns the reply of any record as clients see it, in an Any. That of a decision is only in its turn's value.
func Reply(r *entry.Record) []byte {
	if !repliesWithValue(r) {
		return r.Reply
	}
	routing := &pb.Routing{}
	_ = routing.UnmarshalVTUnsafe(r.Value()) // as in Payload
	if routing.Judgment == nil {
		return nil
	}
	reply, _ := anypb.New(&pb.Stored{Judgment: routing.Judgment})
	data, _ := proto.Marshal(reply)
	return data
}

func repliesWithValue(r *entry.Record) bool {
	return len(r.Reply) == 0 && r.Kind == ownerKind && r.Type == entry.Input && r.Event == eventType
}

// WithoutFeatures returns a Routing with only the decision that a record has in place of a reply, or nil. It copies
// the encoded decision, so that every release gives the same bytes.
func WithoutFeatures(r *entry.Record) []byte {
	const judgmentField, decisionField = 8, 1
	if !repliesWithValue(r) {
		return nil
	}
	decision := field(field(r.Value(), judgmentField), decisionField)
	if decision == nil {
		return nil
	}
	return wrap(judgmentField, wrap(decisionField, decision))
}

// field returns a nested message of an encoded message, or nil.
func field(message []byte, number protowire.Number) []byte {
	for {
		found, _, n := protowire.ConsumeField(message)
		if n < 0 {
			return nil
		}
		if found == number {
			nested, _ := protowire.ConsumeBytes(message[protowire.SizeTag(number):])
			return nested
		}
		message = message[n:]
	}
}

// wrap is the inverse of field.
func wrap(number protowire.Number, nested []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), nested)
}
