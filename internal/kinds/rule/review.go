package rule

import (
	"slices"
	"sync"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
)

// Reviewed is a new expression with what its author should know.
type Reviewed struct {
	*Expression
	// Divisions are those of two integers.
	Divisions []Division
	Warnings  []*Fault
	// PatternSize is the number of instructions of its literal patterns, which take about 40 bytes each.
	PatternSize int
}

// newSyntax parses expressions as users write them.
var newSyntax = sync.OnceValue(func() *cel.Env {
	return mustEnv(cel.NewEnv(cel.ClearMacros(), cel.ParserExpressionSizeLimit(maxLength)))
})

// Review compiles a new expression. Unlike [NewExpression], it refuses one that cannot work. With realQuotients, a
// division of integers does not truncate; pass the divisions to [Canonical] to store that meaning.
func Review(source string, variables []Variable, realQuotients bool) (*Reviewed, *Fault) {
	if err := CheckNesting(source); err != nil {
		return nil, faultAt(common.NoLocation, err.Error())
	}
	tree, fault := parse(newSyntax(), source)
	if fault != nil {
		return nil, fault
	}
	e, env, fault := bind(tree, variables)
	if fault != nil {
		return nil, fault
	}
	r := &Reviewed{Expression: e}
	if realQuotients {
		r.Divisions, fault = useRealQuotients(env, tree)
	}
	if fault != nil {
		return nil, fault
	}
	var p planner
	checked, fault := e.compile(env, tree, &p)
	if fault != nil {
		return nil, fault
	}
	if !realQuotients {
		r.Divisions = integerDivisions(checked)
	}
	p.checkZones(checked)
	if p.refusal != nil {
		return nil, p.refusal
	} else if e.Evaluate(slices.Repeat([]any{Unknown{}}, len(variables))) == nil {
		return nil, faultAt(common.NoLocation, "the expression is null for every event; check its divisors and constants")
	}
	r.Warnings, r.PatternSize = p.warnings, p.patternSize
	return r, nil
}

// useRealQuotients rewrites a bound expression. It finds the types of the operands under the new meaning, in which the
// quotient of an inner division is a double.
func useRealQuotients(env *cel.Env, tree *cel.Ast) ([]Division, *Fault) {
	renameOperator(tree, operators.Divide, quotientOperator)
	checked, issues := env.Check(tree)
	if issues.Err() != nil {
		return nil, firstFault(issues)
	}
	divisions := integerDivisions(checked)
	renameOperator(tree, quotientOperator, operators.Divide)
	makeReal(tree, divisions)
	return divisions, nil
}

func (p *planner) checkZones(checked *cel.Ast) {
	visitCalls(checked, func(_ ast.Expr, call ast.CallExpr) {
		if !takesZone(call.FunctionName(), 1+len(call.Args())) {
			return
		}
		for _, e := range candidates(call.Args()[0]) {
			name, isText := e.AsLiteral().(types.String)
			if isText && p.refusal == nil && findZone(string(name)) == nil {
				p.refuse(e.ID(), "%s", describeUnknownZone(string(name)))
			}
		}
	})
}

// candidates returns the literals among which an expression chooses, as in {'FR': 'Europe/Paris'}[country].
func candidates(e ast.Expr) (literals []ast.Expr) {
	var parts []ast.Expr
	switch {
	case e.Kind() == ast.LiteralKind:
		return []ast.Expr{e}
	case e.Kind() == ast.ListKind:
		parts = e.AsList().Elements()
	case e.Kind() == ast.MapKind:
		for _, entry := range e.AsMap().Entries() {
			parts = append(parts, entry.AsMapEntry().Value())
		}
	case e.AsCall().FunctionName() == operators.Conditional:
		parts = e.AsCall().Args()[1:]
	case e.AsCall().FunctionName() == operators.Index:
		parts = e.AsCall().Args()[:1]
	}
	for _, part := range parts {
		literals = append(literals, candidates(part)...)
	}
	return literals
}
