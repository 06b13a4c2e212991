package rule

import (
	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
)

// Conjuncts splits a stored condition at its outermost && operators. If the condition is true, so is each result.
func Conjuncts(source string) []string {
	tree, fault := parse(newSyntax(), source)
	if fault != nil {
		return nil
	}
	return appendConjuncts(nil, tree.Expr(), tree.SourceInfo())
}

func appendConjuncts(terms []string, e ast.Expr, info *ast.SourceInfo) []string {
	if e.Kind() == ast.CallKind && e.AsCall().FunctionName() == operators.LogicalAnd {
		for _, operand := range e.AsCall().Args() {
			terms = appendConjuncts(terms, operand, info)
		}
		return terms
	}
	text, err := cel.ExprToString(e, info)
	if err != nil {
		return terms
	}
	return append(terms, text)
}
