package sql

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/granary-dev/granary/cluster/history/scan"
)

// fieldReader reads a field from an encoded message.
type fieldReader func(data []byte, buffer *[]byte) (value, error)

// addFields adds a column for each field. A name that is taken gets a suffix.
func (t *Table) addFields(message protoreflect.MessageType, inline ...protoreflect.Name) {
	fields := message.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		if !slices.Contains(inline, f.Name()) {
			declared, read := readerOf(message, f)
			t.addField(f, declared, read)
			continue
		}
		inner := message.New().NewField(f).Message().Type()
		for j := range inner.Descriptor().Fields().Len() {
			declared, read := readerOf(inner, inner.Descriptor().Fields().Get(j))
			t.addField(inner.Descriptor().Fields().Get(j), declared, within(f, read))
		}
	}
}

func (t *Table) addField(f protoreflect.FieldDescriptor, declared string, read fieldReader) {
	name := string(f.Name())
	taken := func(c column) bool { return strings.EqualFold(c.name, name) }
	for n := 2; slices.ContainsFunc(t.columns, taken); n++ {
		name = string(f.Name()) + "_" + strconv.Itoa(n)
	}
	t.columns = append(t.columns, column{
		name: name, declared: declared, fields: append(wireFieldOf(f).rivals, int32(f.Number())), choices: choicesOf(f),
		get: func(r *scan.Row, buffer *[]byte) (value, error) { return read(r.Data, buffer) },
	})
}

// choicesOf returns nil unless a field is a single enum.
func choicesOf(f protoreflect.FieldDescriptor) (names []string) {
	if f.Enum() == nil || f.IsList() {
		return nil
	}
	values := f.Enum().Values()
	for i := range values.Len() {
		names = append(names, string(values.Get(i).Name()))
	}
	return names
}

func readerOf(parent protoreflect.MessageType, f protoreflect.FieldDescriptor) (declared string, _ fieldReader) {
	switch m := f.Message(); {
	case f.IsList() || f.Kind() == protoreflect.GroupKind:
	case m == nil:
		return scalarReader(f)
	case m.FullName() == timestampName:
		return typeTimestamp, within(f, timeReader(m, func(seconds, nanos int64, b *[]byte) value {
			return timestamp(b, time.Unix(seconds, nanos))
		}))
	case m.FullName() == durationName:
		return typeReal, within(f, timeReader(m, func(seconds, nanos int64, _ *[]byte) value {
			return float(inSeconds(seconds, nanos))
		}))
	case isWrapper(m):
		declared, read := scalarReader(m.Fields().Get(0))
		return declared, within(f, read)
	}
	return typeJSON, jsonReader(parent, f)
}

const (
	timestampName = "google.protobuf.Timestamp"
	durationName  = "google.protobuf.Duration"
)

func isWrapper(m protoreflect.MessageDescriptor) bool {
	return m.ParentFile().Path() == "google/protobuf/wrappers.proto"
}

func inSeconds(seconds, nanos int64) float64 { return float64(seconds) + float64(nanos)/1e9 }

// within applies a reader to the message in a field.
func within(f protoreflect.FieldDescriptor, read fieldReader) fieldReader {
	field := wireFieldOf(f)
	return func(data []byte, buffer *[]byte) (value, error) {
		w, err := field.find(data)
		if !w.found {
			return value{}, err
		}
		return read(w.bytes, buffer)
	}
}

func timeReader(m protoreflect.MessageDescriptor, convert func(seconds, nanos int64, b *[]byte) value) fieldReader {
	secondsField, nanosField := wireFieldOf(m.Fields().Get(0)), wireFieldOf(m.Fields().Get(1))
	return func(data []byte, buffer *[]byte) (value, error) {
		seconds, err := secondsField.find(data)
		nanos, _ := nanosField.find(data)
		return convert(int64(seconds.number), int64(int32(nanos.number)), buffer), err
	}
}

func scalarReader(f protoreflect.FieldDescriptor) (declared string, _ fieldReader) {
	field, kind, nullable, enum := wireFieldOf(f), f.Kind(), f.HasPresence(), f.Enum()
	return scalarTypes[kind], func(data []byte, buffer *[]byte) (value, error) {
		w, err := field.find(data)
		if err != nil || nullable && !w.found {
			return value{}, err
		}
		switch n := w.number; kind {
		case protoreflect.StringKind:
			return text(w.bytes), nil
		case protoreflect.BytesKind:
			return blob(w.bytes), nil
		case protoreflect.BoolKind:
			return boolean(n != 0), nil
		case protoreflect.EnumKind:
			return textIn(buffer, enumName(enum, protoreflect.EnumNumber(n))), nil
		case protoreflect.Int32Kind, protoreflect.Sfixed32Kind:
			return integer(int64(int32(n))), nil
		case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
			return integer(int64(uint32(n))), nil
		case protoreflect.Sint32Kind:
			return integer(protowire.DecodeZigZag(n & math.MaxUint32)), nil
		case protoreflect.Sint64Kind:
			return integer(protowire.DecodeZigZag(n)), nil
		case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
			return unsigned(buffer, n), nil
		case protoreflect.FloatKind:
			// The shortest decimal, so that a field set to 0.1 equals the literal 0.1.
			f, err := strconv.ParseFloat(strconv.FormatFloat(float64(math.Float32frombits(uint32(n))), 'g', -1, 32), 64)
			return float(f), err
		case protoreflect.DoubleKind:
			return float(math.Float64frombits(n)), nil
		default:
			return integer(int64(n)), nil
		}
	}
}

var scalarTypes = map[protoreflect.Kind]string{
	protoreflect.StringKind: typeText, protoreflect.EnumKind: typeText,
	protoreflect.BytesKind: typeBlob, protoreflect.BoolKind: typeBoolean,
	protoreflect.Int32Kind: typeInteger, protoreflect.Sint32Kind: typeInteger, protoreflect.Sfixed32Kind: typeInteger,
	protoreflect.Int64Kind: typeInteger, protoreflect.Sint64Kind: typeInteger, protoreflect.Sfixed64Kind: typeInteger,
	protoreflect.Uint32Kind: typeInteger, protoreflect.Fixed32Kind: typeInteger,
	protoreflect.Uint64Kind: typeUnsigned, protoreflect.Fixed64Kind: typeHash,
	protoreflect.FloatKind: typeReal, protoreflect.DoubleKind: typeReal,
}

func enumName(enum protoreflect.EnumDescriptor, n protoreflect.EnumNumber) string {
	if v := enum.Values().ByNumber(n); v != nil {
		return string(v.Name())
	}
	return strconv.Itoa(int(n))
}

// jsonReader decodes only the records of its field.
func jsonReader(parent protoreflect.MessageType, f protoreflect.FieldDescriptor) fieldReader {
	field := wireFieldOf(f)
	return func(data []byte, buffer *[]byte) (value, error) {
		own, err := field.records(data)
		if err != nil {
			return value{}, err
		}
		m, err := decode(parent, own)
		if err != nil || f.HasPresence() && !m.Has(f) {
			return value{}, err
		}
		*buffer = appendField((*buffer)[:0], f, m.Get(f))
		return text(*buffer), nil
	}
}
