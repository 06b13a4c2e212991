// Package rule compiles and evaluates the CEL conditions of a fraud policy.
package rule

import (
	"fmt"
	"sync"
	"sync/atomic"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"

	"github.com/granary-dev/granary/internal/kinds/fraud/feature"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

const (
	maxLength = 2048
	maxCached = 4096
)

// environment has no macros. Without loops, a rule's cost is bounded by its length and it cannot observe map order.
var environment = sync.OnceValues(func() (*cel.Env, error) {
	options := []cel.EnvOption{
		cel.ClearMacros(), cel.CrossTypeNumericComparisons(true), cel.ParserExpressionSizeLimit(maxLength),
		cel.ASTValidators(cel.ValidateRegexLiterals()),
		cel.Variable("account", cel.StringType), cel.Variable("merchant", cel.StringType),
		cel.Variable("currency", cel.StringType), cel.Variable("probability", cel.DoubleType),
	}
	celTypes := map[feature.Type]*cel.Type{
		feature.Int: cel.IntType, feature.Double: cel.DoubleType, feature.Bool: cel.BoolType,
	}
	for _, f := range feature.All {
		options = append(options, cel.Variable(f.Name, celTypes[f.Type]))
	}
	return cel.NewEnv(options...)
})

// programs caches compiled conditions, which cannot be part of a grain's state.
var (
	programs sync.Map
	compiled atomic.Int64
)

// Compile returns the program of a condition. An error gives the position of the fault.
func Compile(condition string) (cel.Program, error) {
	if program, ok := programs.Load(condition); ok {
		return program.(cel.Program), nil
	}
	env, err := environment()
	if err != nil {
		return nil, err
	}
	ast, issues := env.Compile(condition)
	if issues.Err() != nil {
		first := issues.Errors()[0]
		line, column := max(1, first.Location.Line()), max(0, first.Location.Column())+1
		return nil, fmt.Errorf("line %d, column %d: %s", line, column, first.Message)
	}
	if !ast.OutputType().IsExactType(cel.BoolType) {
		return nil, fmt.Errorf("line 1, column 1: the condition has type %s, want bool", ast.OutputType())
	}
	for _, t := range ast.NativeRep().TypeMap() {
		if t.Kind() == types.TimestampKind { // time zone data differs between nodes
			return nil, fmt.Errorf("line 1, column 1: timestamps are not supported; use %s", feature.All[feature.Hour].Name)
		}
	}
	program, err := env.Program(ast, cel.EvalOptions(cel.OptOptimize))
	if err != nil {
		return nil, fmt.Errorf("line 1, column 1: %w", err)
	}
	if compiled.Add(1)%maxCached == 0 {
		programs.Clear()
	}
	programs.Store(condition, program)
	return program, nil
}

// Input is what a condition can refer to.
type Input struct {
	Score       *fraudv1.Score
	Probability float64
}

// Matches reports whether a condition holds. One that fails, for example by dividing by zero, does not match.
func (in *Input) Matches(condition string) bool {
	program, err := Compile(condition)
	if err != nil {
		return false
	}
	result, _, _ := program.Eval(in)
	return result == types.True
}

// ResolveName implements [cel.Activation].
func (in *Input) ResolveName(name string) (any, bool) {
	switch name {
	case "account":
		return types.String(in.Score.Account), true
	case "merchant":
		return types.String(in.Score.Merchant), true
	case "currency":
		return types.String(in.Score.Currency), true
	case "probability":
		return types.Double(in.Probability), true
	case feature.All[feature.Amount].Name: // the feature is exact only to 2^24
		return types.Int(in.Score.AmountCents), true
	}
	for id := range feature.All {
		if feature.All[id].Name != name {
			continue
		}
		switch value := feature.Of(in.Score.Features)[id]; feature.All[id].Type {
		case feature.Int:
			return types.Int(value), true
		case feature.Bool:
			return types.Bool(value != 0), true
		default:
			return types.Double(value), true
		}
	}
	return nil, false
}

// Parent implements [cel.Activation].
func (*Input) Parent() cel.Activation { return nil }
