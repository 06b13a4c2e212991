package rule

import (
	"sync"

	"cel.dev/cel-go/cel"
)

// maxStoredDepth is above the depth of a new expression, to which [Canonical] may add.
const maxStoredDepth = 1000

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
	Uses []int
	// Weight estimates its most steps for each byte of an event's text.
	Weight int64
	// Matches says that it has a pattern.
	Matches       bool
	program       cel.Program
	slots         map[string]slot
	variableCount int
}

var expressions = sync.OnceValue(func() *cel.Env {
	return mustEnv(cel.NewEnv(cel.ClearMacros(), cel.CrossTypeNumericComparisons(true),
		cel.ParserRecursionLimit(maxStoredDepth), DeclareMixedArithmetic(cel.DoubleType), declareQuotient()))
})

func mustEnv(env *cel.Env, err error) *cel.Env {
	if err != nil {
		panic(err)
	}
	return env
}

func parse(env *cel.Env, source string) (*cel.Ast, *Fault) {
	tree, issues := env.Parse(source)
	if issues.Err() != nil {
		return nil, firstFault(issues)
	}
	return tree, nil
}

// Canonical returns an expression from [Review] as it is stored: without comments, with uniform spacing, and with some
// of its divisions as real quotients.
func Canonical(source string, quotients ...Division) string {
	tree, fault := parse(newSyntax(), source)
	if fault != nil {
		return source
	}
	makeReal(tree, quotients)
	text, err := cel.AstToString(tree)
	isTooLarge := len(text) > maxLength || CheckNesting(text) != nil // for an earlier release, which has no quotients
	if err != nil || isTooLarge && len(quotients) == 0 {
		return source
	}
	return text
}

// NewExpression compiles a stored expression.
func NewExpression(source string, variables []Variable) (*Expression, *Fault) {
	tree, fault := parse(expressions(), source)
	if fault != nil {
		return nil, fault
	}
	e, env, fault := bind(tree, variables)
	if fault != nil {
		return nil, fault
	}
	_, fault = e.compile(env, tree, &planner{})
	if fault != nil {
		return nil, fault
	}
	return e, nil
}

// compile gives a bound expression its type and program.
func (e *Expression) compile(env *cel.Env, tree *cel.Ast, p *planner) (checked *cel.Ast, fault *Fault) {
	checked, issues := env.Check(tree)
	if issues.Err() != nil {
		return nil, firstFault(issues)
	}
	e.Type = checked.OutputType()
	e.program, fault = p.plan(env, checked)
	e.Weight, e.Matches = int64(p.calls)+int64(p.patternSize), p.patternSize > 0
	return checked, fault
}
