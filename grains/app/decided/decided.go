// Package decided derives the messages of the stream of decisions. The record of an event has all that its message
// says, so the journal stores an empty one.
package decided

import (
	"bytes"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/grains/app/wire"
	"github.com/granary-dev/granary/internal/entry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Stream has the decisions of all apps.
const Stream = "app.decisions"

// Derived reports whether the message of an effect must be derived from its record.
func Derived(r *entry.Record, e *entry.Effect) bool {
	return len(e.Payload) == 0 && e.Stream == Stream && r.Kind == wire.OwnerKind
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

// StorePayloads puts the derived messages into a record's effects, so that they can outlive the rest of it.
func StorePayloads(r *entry.Record) {
	for i := range r.Effects {
		r.Effects[i].Payload = Payload(r, &r.Effects[i])
	}
}

// MessageID returns the id of the decision in a record, if that is on a timer's event or one of its lines, or else "".
// Other ids come from the record's position, but a restored cluster fires its pending timers again at new positions.
func MessageID(r *entry.Record) string {
	if r.Kind != wire.OwnerKind || !wire.HoldsEvent(r.Event) {
		return ""
	}
	var event pb.Event
	_ = event.UnmarshalVTUnsafe(wire.EventOf(r.Event, r.Payload)) // as in Payload
	switch {
	case event.Cause.GetMessageId() != 0:
		return fmt.Sprintf("timer-%016x", event.Cause.MessageId)
	case event.Line.GetMessageId() != 0:
		return fmt.Sprintf("timer-%016x-%s-%d", event.Line.MessageId, event.Type, event.Line.Position)
	}
	return ""
}

// Reply returns the reply of any record as clients see it, in an Any. That of a decision is only in its turn's value.
func Reply(r *entry.Record) []byte {
	if !wire.RepliesWithValue(r) {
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
