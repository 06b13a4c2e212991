package stats

import (
	"encoding/json"
	"strconv"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// JSON encodes one of this package's reports. Unlike protojson, it writes counts as numbers, and every member.
func JSON(report proto.Message) json.RawMessage { return appendMessage(nil, report.ProtoReflect()) }

func appendMessage(out []byte, m protoreflect.Message) []byte {
	out = append(out, '{')
	for fields, i := m.Descriptor().Fields(), 0; i < fields.Len(); i++ {
		if i > 0 {
			out = append(out, ',')
		}
		f := fields.Get(i)
		if out = append(strconv.AppendQuote(out, f.JSONName()), ':'); f.HasPresence() && !m.Has(f) {
			out = append(out, "null"...)
		} else if f.Enum() != nil {
			out = strconv.AppendQuote(out, enumName(f.Enum(), m.Get(f).Enum()))
		} else {
			out = appendValue(out, m.Get(f).Interface())
		}
	}
	return append(out, '}')
}

func enumName(enum protoreflect.EnumDescriptor, number protoreflect.EnumNumber) string {
	value := enum.Values().ByNumber(number)
	if value == nil { // from a newer node
		return strconv.Itoa(int(number))
	}
	return string(value.Name())
}

func appendValue(out []byte, value any) []byte {
	switch v := value.(type) {
	case protoreflect.List:
		out = append(out, '[')
		for i := range v.Len() {
			if i > 0 {
				out = append(out, ',')
			}
			out = appendValue(out, v.Get(i).Interface())
		}
		return append(out, ']')
	case protoreflect.Message:
		t, ok := v.Interface().(*timestamppb.Timestamp)
		if !ok {
			return appendMessage(out, v)
		}
		value = t.AsTime()
	}
	text, err := json.Marshal(value)
	if err != nil { // JSON has no number for a sum that overflowed
		return append(out, "null"...)
	}
	return append(out, text...)
}
