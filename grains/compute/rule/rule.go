// Package rule compiles and evaluates CEL conditions. Their cost is bounded and their results are the same on every
// node, so turns may use them.
package rule

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"
)

const (
	maxLength = 2048
	maxCached = 4096
)

// Language is the conditions over one set of variables. It is safe for concurrent use.
type Language struct {
	environment func() (*cel.Env, error)
	// programs caches compiled conditions, which cannot be part of a grain's state.
	programs sync.Map
	compiled atomic.Int64
}

// NewLanguage returns a language without macros. Without loops, a condition's cost is bounded by its length and it
// cannot observe map order.
func NewLanguage(variables map[string]*cel.Type) *Language {
	return &Language{environment: sync.OnceValues(func() (*cel.Env, error) {
		options := []cel.EnvOption{
			cel.ClearMacros(), cel.CrossTypeNumericComparisons(true), cel.ParserExpressionSizeLimit(maxLength),
			cel.ASTValidators(cel.ValidateRegexLiterals()),
		}
		for name, typ := range variables {
			options = append(options, cel.Variable(name, typ))
		}
		return cel.NewEnv(options...)
	})}
}

// Compile returns the program of a condition. An error gives the position of the fault.
func (l *Language) Compile(condition string) (cel.Program, error) {
	if program, ok := l.programs.Load(condition); ok {
		return program.(cel.Program), nil
	}
	env, err := l.environment()
	if err != nil {
		return nil, err
	}
	checked, issues := env.Compile(condition)
	if issues.Err() != nil {
		first := issues.Errors()[0]
		line, column := max(1, first.Location.Line()), max(0, first.Location.Column())+1
		return nil, fmt.Errorf("line %d, column %d: %s", line, column, first.Message)
	}
	if !checked.OutputType().IsExactType(cel.BoolType) {
		return nil, fmt.Errorf("line 1, column 1: the condition has type %s, want bool", checked.OutputType())
	}
	for _, t := range checked.NativeRep().TypeMap() {
		if t.Kind() == types.TimestampKind { // time zone data differs between nodes
			return nil, errors.New("line 1, column 1: timestamps are not supported; use a feature such as hour")
		}
	}
	program, err := env.Program(checked, cel.EvalOptions(cel.OptOptimize))
	if err != nil {
		return nil, fmt.Errorf("line 1, column 1: %w", err)
	}
	if l.compiled.Add(1)%maxCached == 0 {
		l.programs.Clear()
	}
	l.programs.Store(condition, program)
	return program, nil
}

// Matches reports whether a condition holds. One that fails, for example by dividing by zero, does not match.
func (l *Language) Matches(condition string, variables cel.Activation) bool {
	program, err := l.Compile(condition)
	if err != nil {
		return false
	}
	result, _, _ := program.Eval(variables)
	return result == types.True
}

// Visit calls visit for each expression in a condition, unless that has a syntax error.
func (l *Language) Visit(condition string, visit func(ast.Expr)) {
	env, err := l.environment()
	if err != nil {
		return
	}
	if parsed, issues := env.Parse(condition); issues.Err() == nil {
		ast.PreOrderVisit(parsed.NativeRep().Expr(), ast.NewExprVisitor(visit))
	}
}
