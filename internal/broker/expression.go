package broker

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"cel.dev/cel-go/cel"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/internal/kinds/rule"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const maxExpressionBytes, maxExpressionDepth = 2048, 32

// environment has no loop macros, so an expression's cost is bounded by its length and the message's size.
var environment = sync.OnceValues(func() (*cel.Env, error) {
	return cel.NewEnv(
		cel.ClearMacros(), cel.Macros(cel.HasMacro), cel.CrossTypeNumericComparisons(true),
		cel.ParserExpressionSizeLimit(maxExpressionBytes), cel.ASTValidators(cel.ValidateRegexLiterals()),
		cel.Variable("key", cel.StringType), cel.Variable("message_type", cel.StringType),
		cel.Variable("headers", cel.MapType(cel.StringType, cel.StringType)),
		cel.Variable("text", cel.StringType), cel.Variable("data", cel.DynType),
		rule.DeclareMixedArithmetic(cel.DynType),
	)
})

var shallowParser = sync.OnceValues(func() (*cel.Env, error) {
	return cel.NewEnv(cel.ClearMacros(), cel.ParserExpressionSizeLimit(maxExpressionBytes),
		cel.ParserRecursionLimit(maxExpressionDepth))
})

// checkDepth refuses a new expression whose type check could take seconds. Stored expressions may be deeper.
func checkDepth(field, expression string) error {
	env, err := shallowParser()
	if err != nil || expression == "" {
		return err
	}
	tooDeep := func(e *cel.Error) bool { return strings.Contains(e.Message, "recursion") }
	if _, issues := env.Parse(expression); slices.ContainsFunc(issues.Errors(), tooDeep) {
		return answer.Invalid(InvalidFilter, field, "the expression is nested more than %d levels deep; simplify it",
			maxExpressionDepth)
	}
	return nil
}

// compile returns nil for an empty expression.
func compile(field, expression string, want *cel.Type) (cel.Program, error) {
	if expression == "" {
		return nil, nil
	}
	env, err := environment()
	if err != nil {
		return nil, err
	}
	ast, issues := env.Compile(expression)
	if issues.Err() != nil {
		first := issues.Errors()[0]
		return nil, answer.Invalid(InvalidFilter, field, "column %d: %s", max(0, first.Location.Column())+1, first.Message)
	}
	if got := ast.OutputType(); !got.IsExactType(want) && !got.IsExactType(cel.DynType) {
		return nil, answer.Invalid(InvalidFilter, field, "the expression has type %s, want %s", got, want)
	}
	program, err := env.Program(ast, cel.EvalOptions(cel.OptOptimize), cel.CustomDecoratorV2(rule.MixedArithmetic))
	if err != nil {
		return nil, answer.Invalid(InvalidFilter, field, "%v", err)
	}
	return program, nil
}

func evaluate[T any](program cel.Program, m *pb.Message) (result T, _ error) {
	value, _, err := program.Eval(&variables{message: m})
	if err != nil {
		return result, err
	}
	result, ok := value.Value().(T)
	if !ok {
		return result, fmt.Errorf("the result has type %s, want %T", value.Type().TypeName(), result)
	}
	return result, nil
}

// variables decodes the payload only if the expression uses it.
type variables struct {
	message *pb.Message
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
func dataOf(m *pb.Message) any {
	if m.Type == "" {
		return parseJSON(m.Data)
	}
	payload, err := typedPayload(m)
	if err != nil {
		return nil
	}
	data := fieldsOf(payload.ProtoReflect())
	if decided, ok := payload.(*appv1.Decided); ok {
		data["fields"] = parseJSON([]byte(decided.Json))
	}
	return data
}

func parseJSON(text []byte) (data any) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	if decoder.UseNumber(); decoder.Decode(&data) != nil {
		return nil
	}
	return exactNumbers(data)
}

// exactNumbers keeps integers exact, because they may be ids.
func exactNumbers(value any) any {
	switch v := value.(type) {
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return n
		} else if n, err := strconv.ParseUint(string(v), 10, 64); err == nil {
			return n
		}
		value, _ = v.Float64()
	case []any:
		for i := range v {
			v[i] = exactNumbers(v[i])
		}
	case map[string]any:
		for name := range v {
			v[name] = exactNumbers(v[name])
		}
	}
	return value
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
