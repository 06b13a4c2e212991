package rule

import (
	"slices"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"
)

// maxStoredDepth is above the depth of a new expression, to which [Canonical] may add.
const maxStoredDepth = 1000

// Variable is a value that an [Expression] may use. Its name may contain dots.
type Variable struct {
	Name string
	// Type may be a list, whose value is a []any without nulls.
	Type *cel.Type
	// Members makes it a list of objects, whatever its Type. Each is a map[string]any of scalars, which may be absent.
	Members []Variable
}

func indexOf(variables []Variable, name string) int {
	return slices.IndexFunc(variables, func(v Variable) bool { return v.Name == name })
}

func namesOf(variables []Variable) []string {
	names := make([]string, len(variables))
	for i, v := range variables {
		names[i] = v.Name
	}
	return names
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
	Matches bool
	// Extended says that it needs more than standard CEL with mixed arithmetic.
	Extended      bool
	program       cel.Program
	slots         map[string]slot
	variableCount int
}

func parse(env *cel.Env, source string) (*ast.AST, *Fault) {
	tree, issues := env.Parse(source)
	if issues.Err() != nil {
		return nil, firstFault(issues)
	}
	return tree.NativeRep(), nil
}

// Canonical returns an expression from [Review] as it is stored: without comments, with uniform spacing, and with some
// of its divisions as real quotients.
func Canonical(source string, quotients ...Division) string {
	tree, fault := parse(newSyntax(), source)
	if fault != nil {
		return source
	}
	makeReal(tree, quotients)
	text, err := cel.ExprToString(tree.Expr(), tree.SourceInfo())
	isTooLarge := len(text) > maxLength || CheckNesting(text) != nil // for an earlier release, which has no quotients
	if err != nil || isTooLarge && len(quotients) == 0 {
		return source
	}
	return text
}

// NewExpression compiles a stored expression.
func NewExpression(source string, variables []Variable) (*Expression, *Fault) {
	tree, fault := parse(basic().Env, source)
	if fault != nil {
		return nil, fault
	}
	b := bind(tree, variables)
	checked, fault := b.check(tree)
	if fault != nil {
		return nil, fault
	}
	fault = b.compile(checked, &planner{})
	if fault != nil {
		return nil, fault
	}
	return b.Expression, nil
}

// check finds the types in a bound tree, which it modifies. It tries the basic dialect first, so that an expression of
// an older release keeps its meaning. Those releases stored none of the type dyn.
func (b *binder) check(tree *ast.AST) (*ast.AST, *Fault) {
	if b.fault != nil {
		return nil, b.fault
	}
	if !b.hasObjects {
		checked, problems := basic().check(tree, b.declarations)
		if len(problems) == 0 && checked.GetType(tree.Expr().ID()).Kind() != types.DynKind {
			b.Extended = false
			return checked, nil
		}
	}
	b.Extended = true
	return checkExtended(tree, b)
}

// compile gives an expression its type and program.
func (e *Expression) compile(checked *ast.AST, p *planner) (fault *Fault) {
	env := basic()
	if e.Extended {
		env = extended()
	}
	e.Type = checked.GetType(checked.Expr().ID())
	e.program, fault = p.plan(env, checked)
	e.Weight, e.Matches = p.weight+int64(p.patternSize), p.patternSize > 0
	return fault
}
