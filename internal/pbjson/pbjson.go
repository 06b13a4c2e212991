// Package pbjson writes protobuf messages as JSON for clients.
//
// The output is that of protojson, except that a few fields are written even if they have their default value.
package pbjson

import (
	"slices"
	"sync"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// alwaysWritten lists scalar fields whose default value is an answer. Making them optional would change their Go types
// and the bytes of journaled replies.
var alwaysWritten = []protoreflect.FullName{"granary.account.v1.Decision.approved"}

// Marshal encodes m with the default options.
func Marshal(m proto.Message) ([]byte, error) { return MarshalWith(protojson.MarshalOptions{}, m) }

// MarshalWith encodes m with the given options. It resolves an Any in the global registry.
func MarshalWith(o protojson.MarshalOptions, m proto.Message) ([]byte, error) {
	o.Resolver = resolver{protoregistry.GlobalTypes}
	if m != nil && affected(m.ProtoReflect().Descriptor()) {
		m = message{m.ProtoReflect()}
	}
	return o.Marshal(m)
}

var affectedCache sync.Map // protoreflect.MessageDescriptor to bool

// affected reports whether a message can contain a listed field outside an Any.
func affected(d protoreflect.MessageDescriptor) bool {
	found, ok := affectedCache.Load(d)
	if !ok {
		found, _ = affectedCache.LoadOrStore(d, search(d, map[protoreflect.FullName]bool{}))
	}
	return found.(bool)
}

func search(d protoreflect.MessageDescriptor, seen map[protoreflect.FullName]bool) bool {
	if d == nil || seen[d.FullName()] {
		return false
	}
	seen[d.FullName()] = true
	for i := range d.Fields().Len() {
		if f := d.Fields().Get(i); listed(f) || search(f.Message(), seen) {
			return true
		}
	}
	return false
}

func listed(f protoreflect.FieldDescriptor) bool { return slices.Contains(alwaysWritten, f.FullName()) }
