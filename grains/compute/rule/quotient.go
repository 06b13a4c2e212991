package rule

import (
	"fmt"
	"slices"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
)

// quotientOperator stands for / while an expression is checked with real quotients. No program has it.
const quotientOperator = "@/"

func declareQuotient() cel.EnvOption {
	var signatures []cel.FunctionOpt
	for _, x := range numberTypes {
		for _, y := range numberTypes {
			signatures = append(signatures, cel.Overload(fmt.Sprint(x, "/", y), []*cel.Type{x, y}, cel.DoubleType))
		}
	}
	return cel.Function(quotientOperator, signatures...)
}

// Division is a / of two integers in an expression.
type Division struct {
	// Line and Column count from 1.
	Line, Column int
	id           int64
}

// visitCalls calls visit for each call, after those in its arguments.
func visitCalls(tree *ast.AST, visit func(e ast.Expr, call ast.CallExpr)) {
	ast.PostOrderVisit(tree.Expr(), ast.NewExprVisitor(func(e ast.Expr) {
		if e.Kind() == ast.CallKind {
			visit(e, e.AsCall())
		}
	}))
}

func renameOperator(tree *ast.AST, from, to string) {
	visitCalls(tree, func(e ast.Expr, call ast.CallExpr) {
		if call.FunctionName() == from {
			setCall(e, to, call.Args()...)
		}
	})
}

// integerDivisions includes those whose operands may be integers.
func integerDivisions(tree *ast.AST) (divisions []Division) {
	isDouble := func(e ast.Expr) bool { return tree.GetType(e.ID()).Kind() == types.DoubleKind }
	visitCalls(tree, func(e ast.Expr, call ast.CallExpr) {
		divides := call.FunctionName() == operators.Divide || call.FunctionName() == quotientOperator
		if divides && !slices.ContainsFunc(call.Args(), isDouble) {
			at := faultAt(tree.SourceInfo().GetStartLocation(e.ID()), "")
			divisions = append(divisions, Division{at.Line, at.Column, e.ID()})
		}
	})
	return divisions
}

// makeReal turns a / b into double(a) / b for some divisions.
func makeReal(tree *ast.AST, divisions []Division) {
	id := ast.MaxID(tree)
	visitCalls(tree, func(e ast.Expr, call ast.CallExpr) {
		if slices.ContainsFunc(divisions, func(d Division) bool { return d.id == e.ID() }) {
			id++
			dividend := factory.NewCall(id, overloads.TypeConvertDouble, call.Args()[0])
			setCall(e, operators.Divide, dividend, call.Args()[1])
		}
	})
}
