package rule

import (
	"slices"
	"sync"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"

	"github.com/granary-dev/granary/internal/calendar"
)

// Reviewed is a new expression with what its author should know.
type Reviewed struct {
	*Expression
	// Divisions are those of two integers.
	Divisions []Division
	Warnings  []*Fault
	// PatternSize is the number of instructions of its literal patterns, which take about 40 bytes each.
	PatternSize int
	// Folds says that it calls fold, which releases before 0.6.0 lack.
	Folds bool
}

// newSyntax parses expressions as users write them.
var newSyntax = sync.OnceValue(func() *cel.Env {
	return must(cel.NewEnv(cel.ClearMacros(), cel.ParserExpressionSizeLimit(maxLength)))
})

// Review compiles a new expression. Unlike [NewExpression], it refuses one that cannot work. A division of
// integers does not truncate; pass the divisions to [Canonical] to store that meaning.
func Review(source string, variables []Variable) (*Reviewed, *Fault) {
	if err := CheckNesting(source); err != nil {
		return nil, faultAt(common.NoLocation, err.Error())
	}
	tree, fault := parse(newSyntax(), source)
	if fault != nil {
		return nil, fault
	}
	b := bind(tree, variables)
	checked, divisions, fault := b.checkDivisions(tree)
	if fault != nil {
		return nil, fault
	}
	var p planner
	fault = b.compile(checked, &p)
	if fault != nil {
		return nil, fault
	}
	p.checkZones(checked)
	if p.refusal != nil {
		return nil, p.refusal
	}
	value, exceeded := b.EvaluateChecked(slices.Repeat([]any{Unknown{}}, len(variables)), &Budget{})
	if value == nil && exceeded && b.Extended {
		return nil, faultAt(common.NoLocation, "the expression exceeds its limits even for the smallest event; use "+
			"shorter lists and smaller numbers")
	} else if value == nil {
		return nil, faultAt(common.NoLocation, "the expression is null for every event; check its divisors and constants")
	}
	return &Reviewed{Expression: b.Expression, Divisions: divisions, Warnings: p.warnings, PatternSize: p.patternSize,
		Folds: p.folds}, nil
}

// checkDivisions checks a bound tree as it will be stored. It first finds the types of the operands, given that
// the quotient of an inner division is a double.
func (b *binder) checkDivisions(tree *ast.AST) (_ *ast.AST, all []Division, _ *Fault) {
	draft := ast.Copy(tree)
	renameOperator(draft, operators.Divide, quotientOperator)
	// The stored form may fit the basic dialect although the draft did not. There, [1, 2.5][0] is still an integer.
	for isDraft := true; ; isDraft = false {
		checked, fault := b.check(draft)
		if fault != nil {
			return nil, nil, fault
		}
		found := integerDivisions(checked)
		all = append(all, found...)
		if !isDraft && len(found) == 0 {
			return checked, all, nil
		}
		makeReal(tree, found)
		draft = ast.Copy(tree)
	}
}

func (p *planner) checkZones(checked *ast.AST) {
	visitCalls(checked, func(_ ast.Expr, call ast.CallExpr) {
		if !takesZone(call.FunctionName(), 1+len(call.Args())) {
			return
		}
		for _, e := range candidates(call.Args()[0]) {
			name, isText := e.AsLiteral().(types.String)
			if isText && p.refusal == nil && calendar.FindZone(string(name)) == nil {
				p.refuse(e.ID(), "%s", calendar.DescribeUnknownZone(string(name)))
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
