package actors

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// footprint estimates the memory of a state from its encoded size. Most fields grow about threefold when decoded, but
// a bytes field gains only spare capacity.
func footprint(state proto.Message, encoded int64) int64 {
	if encoded < 4<<10 || state == nil { // not worth the reflection
		return 3 * encoded
	}
	raw := min(encoded, rawBytes(state.ProtoReflect()))
	return 3*(encoded-raw) + raw*5/4
}

func rawBytes(m protoreflect.Message) (n int64) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		switch f := fields.Get(i); {
		case f.Cardinality() == protoreflect.Repeated:
		case f.Kind() == protoreflect.BytesKind:
			n += int64(len(m.Get(f).Bytes()))
		case f.Kind() == protoreflect.MessageKind && m.Has(f):
			n += rawBytes(m.Get(f).Message())
		}
	}
	return n
}
