// Package wire finds a decision in a record without the generated types, which would link gRPC into the store.
package wire

import (
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/granary-dev/granary/persistence/entry"
)

// OwnerKind is the kind whose records have decisions.
const OwnerKind = "granary.entity"

const eventType = "granary.entity.v1.Event"

// RepliesWithValue reports whether a record's value stands for its reply.
func RepliesWithValue(r *entry.Record) bool {
	return len(r.Reply) == 0 && r.Kind == OwnerKind && r.Type == entry.Input && r.Event == eventType
}

// WithoutFeatures returns a Routing with only the decision that a record has in place of a reply, or nil. It copies
// the encoded decision, so that every release gives the same bytes.
func WithoutFeatures(r *entry.Record) []byte {
	const judgmentField, decisionField = 8, 1
	if !RepliesWithValue(r) {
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
