package sql

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/pbjson"
)

// messageTypes resolves the message names in the journal.
type messageTypes struct {
	kinds *grains.Catalog
	cache sync.Map
}

// find returns nil for an unknown name.
func (m *messageTypes) find(name string) protoreflect.MessageType {
	if name == "" {
		return nil
	}
	cached, ok := m.cache.Load(name)
	if !ok {
		cached, _ = m.cache.LoadOrStore(name, m.resolve(name))
	}
	t, _ := cached.(protoreflect.MessageType)
	return t
}

func (m *messageTypes) resolve(name string) (found protoreflect.MessageType) {
	found, _ = protoregistry.GlobalTypes.FindMessageByName(protoreflect.FullName(name))
	protoregistry.GlobalTypes.RangeMessages(func(t protoreflect.MessageType) bool {
		if m.kinds.Renamed(name, string(t.Descriptor().FullName())) {
			found = t
		}
		return true
	})
	return found
}

func decode(t protoreflect.MessageType, data []byte) (protoreflect.Message, error) {
	m := t.New()
	return m, proto.UnmarshalOptions{Merge: true, AllowPartial: true, RecursionLimit: 100}.Unmarshal(data, m.Interface())
}

// appendMessage writes JSON with the names and values that columns have. Protobuf's own mapping quotes 64-bit integers
// and omits zeros, which would make comparisons in SQL silently wrong.
func appendMessage(b []byte, m protoreflect.Message) []byte {
	d := m.Descriptor()
	fields := d.Fields()
	if d.FullName().Parent() == "google.protobuf" {
		if out, ok := appendWellKnown(b, m); ok {
			return out
		}
	}
	b = append(b, '{')
	for i := range fields.Len() {
		if f := fields.Get(i); !f.HasPresence() || m.Has(f) {
			b = append(appendField(append(appendString(b, string(f.Name())), ':'), f, m.Get(f)), ',')
		}
	}
	return closeWith(b, '}')
}

func appendWellKnown(b []byte, m protoreflect.Message) (_ []byte, ok bool) {
	d := m.Descriptor()
	field := func(i int) protoreflect.Value { return m.Get(d.Fields().Get(i)) }
	switch {
	case d.FullName() == timestampName:
		return append(appendTime(append(b, '"'), time.Unix(field(0).Int(), field(1).Int())), '"'), true
	case d.FullName() == durationName:
		return appendFloat(b, inSeconds(field(0).Int(), field(1).Int()), 64), true
	case isWrapper(d):
		return appendSingle(b, d.Fields().Get(0), field(0)), true
	}
	encoded, err := pbjson.MarshalWith(protojson.MarshalOptions{UseProtoNames: true}, m.Interface())
	out := bytes.NewBuffer(b)
	ok = err == nil && json.Compact(out, encoded) == nil
	return out.Bytes(), ok
}

// closeWith ends an array or object, each of whose members is followed by a comma.
func closeWith(b []byte, bracket byte) []byte {
	if b[len(b)-1] == ',' {
		b = b[:len(b)-1]
	}
	return append(b, bracket)
}

func appendField(b []byte, f protoreflect.FieldDescriptor, v protoreflect.Value) []byte {
	switch {
	case f.IsList():
		b = append(b, '[')
		for i, list := 0, v.List(); i < list.Len(); i++ {
			b = append(appendSingle(b, f, list.Get(i)), ',')
		}
		return closeWith(b, ']')
	case f.IsMap():
		var keys []protoreflect.MapKey
		for key := range v.Map().Range {
			keys = append(keys, key)
		}
		slices.SortFunc(keys, func(a, b protoreflect.MapKey) int { return strings.Compare(a.String(), b.String()) })
		b = append(b, '{')
		for _, key := range keys {
			b = append(appendSingle(append(appendString(b, key.String()), ':'), f.MapValue(), v.Map().Get(key)), ',')
		}
		return closeWith(b, '}')
	}
	return appendSingle(b, f, v)
}

func appendSingle(b []byte, f protoreflect.FieldDescriptor, v protoreflect.Value) []byte {
	switch f.Kind() {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		return appendMessage(b, v.Message())
	case protoreflect.StringKind:
		return appendString(b, v.String())
	case protoreflect.BytesKind:
		return append(base64.StdEncoding.AppendEncode(append(b, '"'), v.Bytes()), '"')
	case protoreflect.BoolKind:
		return strconv.AppendBool(b, v.Bool())
	case protoreflect.EnumKind:
		return appendString(b, enumName(f.Enum(), v.Enum()))
	case protoreflect.FloatKind:
		return appendFloat(b, v.Float(), 32)
	case protoreflect.DoubleKind:
		return appendFloat(b, v.Float(), 64)
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind, protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		if v.Uint() > math.MaxInt64 {
			return appendString(b, strconv.FormatUint(v.Uint(), 10))
		}
		return strconv.AppendUint(b, v.Uint(), 10)
	default:
		return strconv.AppendInt(b, v.Int(), 10)
	}
}

// appendFloat always writes a fraction or exponent, so that SQLite does not read an integer.
func appendFloat(b []byte, f float64, bits int) []byte {
	switch {
	case math.IsNaN(f):
		return append(b, "null"...)
	case math.IsInf(f, 1):
		return append(b, "9e999"...)
	case math.IsInf(f, -1):
		return append(b, "-9e999"...)
	case f == math.Trunc(f) && math.Abs(f) < 1e6:
		return append(strconv.AppendInt(b, int64(f), 10), ".0"...)
	}
	return strconv.AppendFloat(b, f, 'g', -1, bits)
}

func appendString(b []byte, s string) []byte {
	b = append(b, '"')
	for i := range len(s) {
		switch c := s[i]; {
		case c == '"' || c == '\\':
			b = append(b, '\\', c)
		case c < ' ':
			b = fmt.Appendf(b, `\u%04x`, c)
		default:
			b = append(b, c)
		}
	}
	return append(b, '"')
}

// appendComputed writes a value of a batch as [appendMessage] writes a field.
func appendComputed(b []byte, v any) []byte {
	switch v := v.(type) {
	case string:
		return appendString(b, v)
	case float64:
		return appendFloat(b, v, 64)
	case time.Time:
		return append(appendTime(append(b, '"'), v), '"')
	case []any:
		b = append(b, '[')
		for _, element := range v {
			b = append(appendComputed(b, element), ',')
		}
		return closeWith(b, ']')
	case map[string]any:
		b = append(b, '{')
		for _, name := range slices.Sorted(maps.Keys(v)) {
			b = append(appendString(b, name), ':')
			b = append(appendComputed(b, v[name]), ',')
		}
		return closeWith(b, '}')
	}
	return fmt.Append(b, v)
}
