package rule

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"sync"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/interpreter"

	"github.com/granary-dev/granary/internal/base/spelling"
)

// Variable is a value that an [Expression] may use. Its name may contain dots.
type Variable struct {
	Name string
	Type *cel.Type
}

// Expression computes a value from variables that may be null. It fails on a null, as SQL does, unless it tests the
// variable with has(). It is safe for concurrent use.
type Expression struct {
	// Type is the type of the result.
	Type *cel.Type
	// Uses has the indexes of the variables that the expression names.
	Uses    []int
	program cel.Program
	slots   map[string]slot
}

// slot is the value of a variable, or whether it has one.
type slot struct {
	index    int
	presence bool
}

// Fault is an error in an expression.
type Fault struct {
	// Line and Column count from 1.
	Line, Column int
	Message      string
	// Unknown is the name of the variable that does not exist, if that is the fault.
	Unknown string
}

func (f *Fault) Error() string {
	return fmt.Sprintf("line %d, column %d: %s", f.Line, f.Column, f.Message)
}

func faultAt(l common.Location, message string) *Fault {
	return &Fault{Line: max(1, l.Line()), Column: max(0, l.Column()) + 1, Message: message}
}

// rewordings replace the messages of CEL that speak of its implementation.
var rewordings = []struct {
	pattern *regexp.Regexp
	text    string
}{
	{regexp.MustCompile(`^Syntax error: .*input '<EOF>'.*`), "the expression ends too early"},
	{regexp.MustCompile(`^Syntax error: \w+ input '=' .*|^Syntax error: token recognition error at: '=.*`),
		"unexpected '='; compare with =="},
	{regexp.MustCompile(`^Syntax error: \w+ input '(?i:(and|or))' .*`), "unexpected '$1'; write && for and, || for or"},
	{regexp.MustCompile(`^Syntax error: \w+ input ('.*') expecting .*`), "unexpected $1"},
	{regexp.MustCompile(`^max recursion depth exceeded`), "the expression has too many operators in a row; split it"},
	{regexp.MustCompile(`^found no matching overload for '[_@]?(.+?)_?' applied to '(.*)'`),
		"cannot apply $1 to $2; convert a value with int(), double() or string()"},
	{regexp.MustCompile(`^undeclared reference to ('[^']*').*`), "unknown function $1"},
}

func firstFault(issues *cel.Issues) *Fault {
	fault := faultAt(issues.Errors()[0].Location, issues.Errors()[0].Message)
	for _, r := range rewordings {
		fault.Message = r.pattern.ReplaceAllString(fault.Message, r.text)
	}
	return fault
}

var expressions = sync.OnceValue(func() *cel.Env {
	env, err := cel.NewEnv(append(baseOptions(), DeclareMixedArithmetic(cel.DoubleType))...)
	if err != nil {
		panic(err)
	}
	return env
})

func parse(source string) (*cel.Ast, *Fault) {
	if err := CheckNesting(source); err != nil {
		return nil, faultAt(common.NoLocation, err.Error())
	}
	parsed, issues := expressions().Parse(source)
	if issues.Err() != nil {
		return nil, firstFault(issues)
	}
	return parsed, nil
}

// Canonical returns an expression without comments and with uniform spacing, or unchanged if it is invalid.
func Canonical(source string) string {
	if parsed, fault := parse(source); fault == nil {
		if text, err := cel.AstToString(parsed); err == nil && len(text) <= maxLength {
			return text
		}
	}
	return source
}

// NewExpression compiles an expression.
func NewExpression(source string, variables []Variable) (*Expression, *Fault) {
	parsed, fault := parse(source)
	if fault != nil {
		return nil, fault
	}
	b := binder{Expression: &Expression{slots: map[string]slot{}}, variables: variables,
		positions: parsed.NativeRep().SourceInfo()}
	if b.bind(parsed.NativeRep().Expr()); b.fault != nil {
		return nil, b.fault
	}
	env, err := expressions().Extend(b.declarations...)
	if err != nil {
		return nil, faultAt(common.NoLocation, err.Error())
	}
	checked, issues := env.Check(parsed)
	if issues.Err() != nil {
		return nil, firstFault(issues)
	}
	b.Type = checked.OutputType()
	b.program, err = env.Program(checked, cel.EvalOptions(cel.OptOptimize), cel.CustomDecoratorV2(onlyMixed))
	if err != nil {
		return nil, faultAt(common.NoLocation, err.Error())
	}
	return b.Expression, nil
}

// onlyMixed leaves operands of one type to CEL's own operators, which are faster.
func onlyMixed(i interpreter.InterpretableV2) (interpreter.InterpretableV2, error) {
	if call, ok := i.(interpreter.InterpretableCall); ok && strings.Contains(call.OverloadID(), call.Function()) {
		return MixedArithmetic(i)
	}
	return i, nil
}

// binder replaces the names in an expression by generated ones. A variable may therefore be named like a CEL type, or
// be a prefix of another, and only the variables that are used need declarations.
type binder struct {
	*Expression
	variables    []Variable
	positions    *ast.SourceInfo
	declarations []cel.EnvOption
	fault        *Fault
}

func (b *binder) fail(e ast.Expr, message string) {
	for e.Kind() == ast.SelectKind {
		e = e.AsSelect().Operand()
	}
	if b.fault == nil {
		b.fault = faultAt(b.positions.GetStartLocation(e.ID()), message)
	}
}

func (b *binder) bind(e ast.Expr) {
	switch e.Kind() {
	case ast.IdentKind, ast.SelectKind:
		b.replace(e, e, false)
	case ast.ListKind:
		for _, element := range e.AsList().Elements() {
			b.bind(element)
		}
	case ast.MapKind:
		for _, entry := range e.AsMap().Entries() {
			b.bind(entry.AsMapEntry().Key())
			b.bind(entry.AsMapEntry().Value())
		}
	case ast.CallKind:
		call := e.AsCall()
		if call.FunctionName() == operators.Has && !call.IsMemberFunction() && len(call.Args()) == 1 {
			b.replace(e, call.Args()[0], true)
			return
		}
		if call.IsMemberFunction() {
			b.bind(call.Target())
		}
		for _, argument := range call.Args() {
			b.bind(argument)
		}
	case ast.LiteralKind:
		if e.AsLiteral() == types.NullValue {
			b.fail(e, "null cannot be compared or computed with; test a value with has(NAME)")
		}
	}
}

func (b *binder) replace(e, named ast.Expr, presence bool) {
	name, ok := qualifiedName(named)
	if !ok {
		b.fail(named, "expected the name of a field or feature")
		return
	}
	names := make([]string, len(b.variables))
	for i, v := range b.variables {
		if names[i] = v.Name; v.Name != name {
			continue
		}
		id, typ := "v"+strconv.Itoa(len(b.slots)), v.Type
		if presence {
			typ = cel.BoolType
		}
		b.slots[id], b.Uses = slot{i, presence}, append(b.Uses, i)
		b.declarations = append(b.declarations, cel.Variable(id, typ))
		e.SetKindCase(ast.NewExprFactory().NewIdent(e.ID(), id))
		return
	}
	if b.fault == nil {
		b.fail(named, spelling.Unknown("name", name, names))
		b.fault.Unknown = name
	}
}

func qualifiedName(e ast.Expr) (string, bool) {
	if e.Kind() != ast.SelectKind {
		return e.AsIdent(), e.Kind() == ast.IdentKind
	}
	prefix, ok := qualifiedName(e.AsSelect().Operand())
	return prefix + "." + e.AsSelect().FieldName(), ok
}

// Unusable stands for a value that exists, but must not be compared or computed with.
type Unusable struct{}

// Evaluate takes one value, nil or [Unusable] for each variable.
// It returns nil if the expression fails, or if its result is not finite.
func (e *Expression) Evaluate(values []any) any {
	value, _ := e.EvaluateChecked(values)
	return value
}

// EvaluateChecked is [Expression.Evaluate], and also reports whether a nil stands for an overflow or an exceeded limit.
func (e *Expression) EvaluateChecked(values []any) (_ any, exceeded bool) {
	result, _, err := e.program.Eval(&activation{e.slots, values})
	if err != nil {
		return nil, strings.Contains(err.Error(), "overflow")
	}
	value := result.Value()
	if i, ok := value.(int64); ok && e.Type.Kind() == types.DoubleKind {
		return float64(i), false
	} else if f, ok := value.(float64); ok && (math.IsNaN(f) || math.IsInf(f, 0)) {
		return nil, false
	}
	return value, false
}

type activation struct {
	slots  map[string]slot
	values []any
}

// ResolveName implements [cel.Activation].
func (a *activation) ResolveName(name string) (any, bool) {
	s := a.slots[name]
	if s.presence {
		return a.values[s.index] != nil, true
	}
	value := a.values[s.index]
	return value, value != nil && value != Unusable{}
}

// Parent implements [cel.Activation].
func (a *activation) Parent() cel.Activation { return nil }
