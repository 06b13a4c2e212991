package sql

import (
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// wireField finds a field in an encoded message without decoding the others.
type wireField struct {
	number   protowire.Number
	wireType protowire.Type
	// rivals are the other members of its oneof, which clear the field.
	rivals     []int32
	rivalTypes []protowire.Type
	// merges is set for a message, whose records add up.
	merges bool
}

func wireTypeOf(f protoreflect.FieldDescriptor) protowire.Type {
	switch f.Kind() {
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.MessageKind:
		return protowire.BytesType
	case protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind, protoreflect.FloatKind:
		return protowire.Fixed32Type
	case protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind, protoreflect.DoubleKind:
		return protowire.Fixed64Type
	case protoreflect.GroupKind:
		return protowire.StartGroupType
	}
	return protowire.VarintType
}

func wireFieldOf(f protoreflect.FieldDescriptor) *wireField {
	w := &wireField{number: f.Number(), wireType: wireTypeOf(f), merges: f.Message() != nil}
	if oneof := f.ContainingOneof(); oneof != nil {
		for i := range oneof.Fields().Len() {
			if rival := oneof.Fields().Get(i); rival.Number() != w.number {
				w.rivals, w.rivalTypes = append(w.rivals, int32(rival.Number())), append(w.rivalTypes, wireTypeOf(rival))
			}
		}
	}
	return w
}

type wireValue struct {
	found  bool
	number uint64
	bytes  []byte
}

// find returns the value of a singular field.
func (f *wireField) find(data []byte) (w wireValue, _ error) {
	for len(data) > 0 {
		number, wireType, n := protowire.ConsumeTag(data)
		if n < 0 {
			return wireValue{}, protowire.ParseError(n)
		}
		data = data[n:]
		if n = protowire.ConsumeFieldValue(number, wireType, data); n < 0 {
			return wireValue{}, protowire.ParseError(n)
		}
		if number == f.number && wireType == f.wireType {
			f.take(&w, data)
		} else if i := slices.Index(f.rivals, int32(number)); i >= 0 && wireType == f.rivalTypes[i] {
			w = wireValue{}
		}
		data = data[n:]
	}
	return w, nil
}

func (f *wireField) take(w *wireValue, data []byte) {
	switch f.wireType {
	case protowire.VarintType:
		w.number, _ = protowire.ConsumeVarint(data)
	case protowire.Fixed32Type:
		n, _ := protowire.ConsumeFixed32(data)
		w.number = uint64(n)
	case protowire.Fixed64Type:
		w.number, _ = protowire.ConsumeFixed64(data)
	default:
		b, _ := protowire.ConsumeBytes(data)
		if w.found && f.merges {
			b = slices.Concat(w.bytes, b)
		}
		w.bytes = b
	}
	w.found = true
}

// records returns a message with only this field and its rivals.
func (f *wireField) records(data []byte) (own []byte, _ error) {
	for len(data) > 0 {
		number, _, n := protowire.ConsumeField(data)
		if n < 0 {
			return nil, protowire.ParseError(n)
		}
		if number == f.number || slices.Contains(f.rivals, int32(number)) {
			own = append(own, data[:n]...)
		}
		data = data[n:]
	}
	return own, nil
}
