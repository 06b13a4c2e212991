package rule

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"cel.dev/cel-go/cel"
)

const maxUntypedBytes, maxUntypedDepth = 2048, 32

// Untyped compiles expressions on data without a schema, such as the JSON of a message. It has no loop macros, so an
// expression's cost is bounded by its length and the data's size.
type Untyped struct{ env func() *cel.Env }

// NewUntyped takes the declarations of the variables.
func NewUntyped(variables ...cel.EnvOption) Untyped {
	return Untyped{sync.OnceValue(func() *cel.Env {
		return must(cel.NewEnv(append(variables,
			cel.ClearMacros(), cel.Macros(cel.HasMacro), cel.CrossTypeNumericComparisons(true),
			cel.ParserExpressionSizeLimit(maxUntypedBytes), cel.ASTValidators(cel.ValidateRegexLiterals()),
			DeclareMixedArithmetic(cel.DynType))...))
	})}
}

var shallowParser = sync.OnceValue(func() *cel.Env {
	return must(cel.NewEnv(cel.ClearMacros(), cel.ParserExpressionSizeLimit(maxUntypedBytes),
		cel.ParserRecursionLimit(maxUntypedDepth)))
})

// CheckUntypedDepth refuses a new expression whose type check could take seconds. Stored expressions may be deeper.
func CheckUntypedDepth(expression string) error {
	_, issues := shallowParser().Parse(expression)
	if slices.ContainsFunc(issues.Errors(), func(e *cel.Error) bool { return strings.Contains(e.Message, "recursion") }) {
		return fmt.Errorf("the expression is nested more than %d levels deep; simplify it", maxUntypedDepth)
	}
	return nil
}

// Compile returns nil for an empty expression.
func (u Untyped) Compile(expression string, want *cel.Type) (cel.Program, error) {
	if expression == "" {
		return nil, nil
	}
	tree, issues := u.env().Compile(expression)
	if issues.Err() != nil {
		first := issues.Errors()[0]
		return nil, fmt.Errorf("column %d: %s", max(0, first.Location.Column())+1, first.Message)
	}
	if got := tree.OutputType(); !got.IsExactType(want) && !got.IsExactType(cel.DynType) {
		return nil, fmt.Errorf("the expression has type %s, want %s", got, want)
	}
	return u.env().Program(tree, cel.EvalOptions(cel.OptOptimize), cel.CustomDecoratorV2(MixedArithmetic))
}

// EvaluateUntyped takes the variables as a [cel.Activation] or a map[string]any.
func EvaluateUntyped[T any](program cel.Program, variables any) (result T, _ error) {
	value, _, err := program.Eval(variables)
	if err != nil {
		return result, err
	}
	result, ok := value.Value().(T)
	if !ok {
		return result, fmt.Errorf("the result has type %s, want %T", value.Type().TypeName(), result)
	}
	return result, nil
}

// ParseJSON returns the value of an untyped variable, or nil for invalid JSON.
func ParseJSON(text []byte) (data any) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	err := decoder.Decode(&data)
	if err != nil {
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
