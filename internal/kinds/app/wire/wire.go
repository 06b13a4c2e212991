// Package wire has the field numbers of a stored event, and reads single fields without allocating. It does not use the
// generated types, which would link gRPC into the store. Package eventlog decodes whole events.
package wire

import (
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/granary-dev/granary/internal/base/pbwire"
	"github.com/granary-dev/granary/persistence/entry"
)

// OwnerKind is the kind whose records have decisions.
const OwnerKind = "granary.entity"

const eventType = "granary.entity.v1.Event"

// Field numbers, each named after its message and its field.
const (
	EventType          = 1
	EventJSON          = 2
	EventMark          = 4
	RecheckEvent       = 1
	RecheckArrived     = 3
	RoutingApplied     = 1
	RoutingTime        = 2
	RoutingProvisional = 3
	RoutingJudgment    = 8
	RoutingID          = 9
	RoutingUndecided   = 12
	RoutingRowLabels   = 21
	JudgmentDecision   = 1
	JudgmentValues     = 2
)

// Judgment returns the encoded judgment of a Routing, or nil.
func Judgment(routing []byte) []byte { return pbwire.Bytes(routing, RoutingJudgment) }

// Decision returns the encoded decision of a Routing, or nil.
func Decision(routing []byte) []byte { return pbwire.Bytes(Judgment(routing), JudgmentDecision) }

// Time returns the event time of a Routing.
func Time(routing []byte) int64 { return int64(pbwire.Fixed64(routing, RoutingTime)) }

// RepliesWithValue reports whether a record's value stands for its reply.
func RepliesWithValue(r *entry.Record) bool {
	return len(r.Reply) == 0 && r.Kind == OwnerKind && r.Type == entry.Input && r.Event == eventType
}

// WithoutFeatures returns a Routing with only the decision that a record has in place of a reply, or nil. It copies
// the encoded decision, so that every release gives the same bytes.
func WithoutFeatures(r *entry.Record) []byte {
	if !RepliesWithValue(r) {
		return nil
	}
	decision := Decision(r.Value())
	if decision == nil {
		return nil
	}
	return wrap(RoutingJudgment, wrap(JudgmentDecision, decision))
}

// wrap returns a message with one field.
func wrap(number protowire.Number, nested []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), nested)
}
