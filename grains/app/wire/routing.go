package wire

import (
	"iter"
	"math"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/internal/pbwire"
)

// A Routing is the value of an owner's turn on an Event or a Recheck.

// Applied returns the apply time of the newest version that the turn of a Routing knew, or 0.
func Applied(routing []byte) int64 { return int64(pbwire.Fixed64(routing, RoutingApplied)) }

// BelongsTo reports whether a turn with an [Applied] time is of the app that was created at a time, and not of a
// deleted one with the same name.
func BelongsTo(applied, created int64) bool { return applied == 0 || applied >= created }

// Time returns the event time of a Routing.
func Time(routing []byte) int64 { return int64(pbwire.Fixed64(routing, RoutingTime)) }

// CaseID returns the id in a Routing, which it has if its turn has opened a case or generated the id.
func CaseID(routing []byte) []byte { return pbwire.Bytes(routing, RoutingID) }

// Judgment returns the encoded judgment of a Routing, or nil.
func Judgment(routing []byte) []byte { return pbwire.Bytes(routing, RoutingJudgment) }

// Decided reports whether the turn of a Routing has made a decision.
func Decided(routing []byte) bool { return Judgment(routing) != nil }

// Decision returns the encoded decision of a Routing, or nil.
func Decision(routing []byte) []byte { return pbwire.Bytes(Judgment(routing), JudgmentDecision) }

// Values returns the values that the decision of a Routing has journaled.
func Values(routing []byte) []byte { return pbwire.Bytes(Judgment(routing), JudgmentValues) }

// HasRowLabels reports whether a Routing holds the false labels of an imported row.
func HasRowLabels(routing []byte) bool { return pbwire.Bytes(routing, RoutingRowLabels) != nil }

// RowLabelNames yields the names of those labels.
func RowLabelNames(routing []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for number, field := range pbwire.Fields(routing) {
			if number == RoutingRowLabels && !yield(pbwire.Bytes(pbwire.Bytes(field, number), rowLabelName)) {
				return
			}
		}
	}
}

// IDOf returns the id in an encoded decision.
func IDOf(decision []byte) []byte { return pbwire.Bytes(decision, DecisionID) }

// TextOf returns a string field of an encoded decision, or nil.
func TextOf(decision []byte, field protowire.Number) []byte { return pbwire.Bytes(decision, field) }

// ScoreOf returns the score of a model in an encoded decision, and whether it has one.
func ScoreOf(decision []byte, model string) (float64, bool) {
	for number, field := range pbwire.Fields(decision) {
		score := pbwire.Bytes(field, decisionScores)
		if number != decisionScores || string(pbwire.Bytes(score, scoreModel)) != model {
			continue
		}
		for number, field := range pbwire.Fields(score) {
			if number == scoreValue {
				return math.Float64frombits(pbwire.Fixed64(field, number)), true
			}
		}
	}
	return 0, false
}

// RepliesWithValue reports whether a record's value stands for its reply.
func RepliesWithValue(r *entry.Record) bool {
	return len(r.Reply) == 0 && r.Kind == OwnerKind && r.Type == entry.Input && r.Event == EventMessage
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
