package broker

import (
	"cel.dev/cel-go/cel"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/compute/rule"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

var language = rule.NewUntyped(
	cel.Variable("key", cel.StringType), cel.Variable("message_type", cel.StringType),
	cel.Variable("headers", cel.MapType(cel.StringType, cel.StringType)),
	cel.Variable("text", cel.StringType), cel.Variable("data", cel.DynType),
)

func checkDepth(field, expression string) error {
	if err := rule.CheckUntypedDepth(expression); err != nil {
		return answer.Invalid(InvalidFilter, field, "%v", err)
	}
	return nil
}

// compile returns nil for an empty expression.
func compile(field, expression string, want *cel.Type) (cel.Program, error) {
	program, err := language.Compile(expression, want)
	if err != nil {
		return nil, answer.Invalid(InvalidFilter, field, "%v", err)
	}
	return program, nil
}

func evaluate[T any](program cel.Program, d delivery) (T, error) {
	return rule.EvaluateUntyped[T](program, &variables{message: d})
}

// variables decodes the payload only if the expression uses it.
type variables struct {
	message delivery
	decoded bool
	data    any
}

// Parent implements [cel.Activation].
func (*variables) Parent() cel.Activation { return nil }

// ResolveName implements [cel.Activation].
func (v *variables) ResolveName(name string) (any, bool) {
	switch m := v.message; name {
	case "key":
		return m.Key, true
	case "message_type":
		return m.Type, true
	case "headers":
		return m.Headers, true
	case "text":
		return string(m.Data), true
	case "data":
		if !v.decoded {
			v.data, v.decoded = dataOf(m), true
		}
		return v.data, true
	}
	return nil, false
}

// dataOf returns nil for a payload that cannot be decoded.
func dataOf(m delivery) any {
	if m.Type == "" {
		return rule.ParseJSON(m.Data)
	}
	payload, err := typedPayload(m.Message)
	if err != nil {
		return nil
	}
	data := fieldsOf(payload.ProtoReflect())
	switch payload := payload.(type) {
	case *appv1.Decided:
		data["fields"] = fieldVariables(payload.Json, m.declared)
		if payload.Features != nil {
			data["features"] = featureVariables(payload.Decision)
		}
	case *appv1.ActorMessage:
		data["value"] = rule.ParseJSON([]byte(payload.Json))
	}
	return data
}

// fieldsOf differs from the JSON mapping: 64-bit integers are numbers, and fields have both their names.
func fieldsOf(m protoreflect.Message) map[string]any {
	all, fields := map[string]any{}, m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		var value any
		switch v := m.Get(f); {
		case f.HasPresence() && !m.Has(f):
			continue
		case f.IsList():
			list := make([]any, v.List().Len())
			for j := range list {
				list[j] = valueOf(f, v.List().Get(j))
			}
			value = list
		case f.IsMap():
			entries := map[string]any{}
			for key, element := range v.Map().Range {
				entries[key.String()] = valueOf(f.MapValue(), element)
			}
			value = entries
		default:
			value = valueOf(f, v)
		}
		all[string(f.Name())], all[f.JSONName()] = value, value
	}
	return all
}

func valueOf(f protoreflect.FieldDescriptor, v protoreflect.Value) any {
	switch {
	case f.Message() != nil:
		return fieldsOf(v.Message())
	case f.Enum() != nil:
		if known := f.Enum().Values().ByNumber(v.Enum()); known != nil {
			return string(known.Name())
		}
		return int64(v.Enum())
	}
	return v.Interface()
}
