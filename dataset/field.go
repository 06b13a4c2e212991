package dataset

import (
	"encoding/json"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/granary-dev/granary/dataset/tabular"
)

// field converts the cells of a column to a protobuf field. It goes by way of JSON, so that protojson checks types
// and ranges.
type field struct {
	protoreflect.FieldDescriptor
	column *tabular.Column
	factor *big.Rat
}

func payloadFields(m protoreflect.MessageDescriptor, factors map[string]string) (fields []*field, err error) {
	for i := range m.Fields().Len() {
		fields = append(fields, &field{FieldDescriptor: m.Fields().Get(i)})
	}
	for name, text := range factors {
		i := slices.IndexFunc(fields, func(f *field) bool { return f.isNumber() && f.isCalled(name) })
		factor, ok := new(big.Rat).SetString(text)
		if i < 0 || !ok {
			return nil, fmt.Errorf("--multiply %s=%s needs a numeric field of %s and a number", name, text, m.Name())
		}
		fields[i].factor = factor
	}
	return fields, nil
}

func (f *field) wanted() tabular.Field {
	w := tabular.Field{Name: f.JSONName(), Optional: true}
	if f.isMoment() {
		w.Aliases = []string{strings.TrimSuffix(string(f.Name()), "_micros")}
	} else if f.Kind() == protoreflect.StringKind {
		w.Aliases = []string{w.Name + "id"}
	}
	return w
}

func (f *field) isCalled(name string) bool {
	return tabular.Normalize(name) == tabular.Normalize(f.JSONName())
}

func (f *field) hasSuffix(suffix string) bool { return strings.HasSuffix("_"+string(f.Name()), suffix) }

func (f *field) isMoment() bool { return f.isNumber() && f.factor == nil && f.hasSuffix("_at_micros") }

func (f *field) isNumber() bool {
	switch f.Kind() {
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.BoolKind, protoreflect.EnumKind:
		return false
	}
	return f.Message() == nil && !f.IsList()
}

func (f *field) set(r *tabular.Row, m protoreflect.Message) {
	isText := f.Kind() == protoreflect.StringKind || f.Kind() == protoreflect.EnumKind
	if r.MissingText(f.column) || !isText && r.Missing(f.column) {
		return
	}
	if oneof := f.ContainingOneof(); oneof != nil && m.WhichOneof(oneof) != nil {
		r.Fail(f.column, "cannot be combined with %s", m.WhichOneof(oneof).JSONName())
	}
	part, value := m.New(), f.value(r)
	if f.ParentFile().Path() != "google/protobuf/wrappers.proto" { // whose JSON is the bare value
		value = map[string]any{f.JSONName(): value}
	}
	text, err := json.Marshal(value)
	if err == nil {
		err = protojson.UnmarshalOptions{AllowPartial: true}.Unmarshal(text, part.Interface())
	}
	if err != nil {
		r.Fail(f.column, "does not fit the field %s (%s)", f.JSONName(), f.typeName())
	} else if part.Has(f.FieldDescriptor) {
		m.Set(f.FieldDescriptor, part.Get(f.FieldDescriptor))
	}
}

func (f *field) typeName() string {
	switch {
	case f.IsList():
		return fmt.Sprintf("a JSON array of %s values, or a|b|c", f.Kind())
	case f.Message() != nil:
		return fmt.Sprintf("%s as JSON", f.Message().Name())
	}
	return f.Kind().String()
}

func (f *field) value(r *tabular.Row) any {
	switch text := r.Text(f.column); {
	case f.IsList() && (text[0] == '[' || text[0] == '{'):
		return json.RawMessage(text)
	case f.IsList():
		items := strings.Split(text, "|")
		for i := range items {
			items[i] = strings.TrimSpace(items[i])
		}
		return items
	case f.Message() != nil:
		return f.message(r, text)
	case f.Kind() == protoreflect.BoolKind:
		return r.Bool(f.column)
	case f.Kind() == protoreflect.EnumKind:
		return f.enum(r)
	case !f.isNumber():
		return r.Name(f.column)
	case f.isMoment() && text != "0", f.hasSuffix("_micros") && !tabular.IsNumber(text):
		return r.Time(f.column).UnixMicro()
	}
	return f.number(r)
}

func (f *field) message(r *tabular.Row, text string) any {
	switch f.Message().FullName() {
	case "google.protobuf.Timestamp":
		return r.Time(f.column)
	case "google.protobuf.StringValue":
		return text
	case "google.protobuf.Duration":
		return big.NewRat(int64(r.Duration(f.column)), 1e9).FloatString(9) + "s"
	}
	return json.RawMessage(text)
}

// enum accepts a value's number, or its name with or without the type's prefix.
func (f *field) enum(r *tabular.Row) protoreflect.EnumNumber {
	text := r.Name(f.column)
	var names []string
	for i := range f.Enum().Values().Len() {
		v := f.Enum().Values().Get(i)
		name := tabular.Normalize(string(v.Name()))
		if text == strconv.Itoa(int(v.Number())) || name == tabular.Normalize(text) ||
			name == tabular.Normalize(string(f.Enum().Name())+text) {
			return v.Number()
		}
		names = append(names, string(v.Name()))
	}
	r.Fail(f.column, "is not one of %s", tabular.List(names))
	return 0
}

func (f *field) number(r *tabular.Row) any {
	text := r.Number(f.column)
	n, ok := new(big.Rat).SetString(text)
	if !ok {
		return text
	}
	if f.factor != nil {
		n.Mul(n, f.factor)
	} else if f.hasSuffix("_cents") && strings.Contains(text, ".") && !inMinorUnits(f.column.Name, "") {
		r.NeedOption(f.column, "may not be in cents; pass --multiply %s=100, or =1 if it is", f.JSONName())
	}
	if f.Kind() == protoreflect.DoubleKind || f.Kind() == protoreflect.FloatKind {
		float, _ := n.Float64()
		return float
	}
	if !n.IsInt() && f.factor == nil {
		r.Fail(f.column, "is not a whole number; --multiply %s=FACTOR scales and rounds it", f.JSONName())
	}
	return n.FloatString(0)
}
