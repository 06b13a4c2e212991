package pushdown

import (
	"fmt"
	"slices"

	"github.com/sqlc-dev/meyer/ast"
)

// comparison rewrites any node. If that compares a column with constants, a group may have several of its values.
func (q *query) comparison(n ast.Node) string {
	subject := q.subjectOf(n)
	kind := q.kindOf(uncollated(subject))
	fits := kind >= Text
	for _, operand := range n.Children() {
		fits = fits && keepsOrder(operand, kind) && (operand == subject || isConstant(uncollated(operand)))
	}
	if !fits {
		return q.splice(n, q.rewrite)
	}
	u := q.use(q.columnOf(uncollated(subject)))
	return q.splice(n, func(operand ast.Node) string {
		if operand == subject {
			return q.text(operand)
		}
		index := q.constant(q.outer(uncollated(operand)))
		u.Compared = append(u.Compared, index)
		if !contains(operand, mayReadClock) {
			return q.outer(operand)
		}
		return fmt.Sprintf(" %s(%d) ", ConstantFunction, index) // the leaders and SQLite must see the same time
	})
}

// subjectOf returns the operand that a node compares with all its others, or nil.
func (q *query) subjectOf(n ast.Node) ast.Node {
	switch n := n.(type) {
	case *ast.BinaryExpr:
		if !compares(n) {
			return nil
		}
		if q.columnOf(uncollated(n.Y)) >= 0 {
			return n.Y
		}
		return n.X
	case *ast.IsExpr:
		return n.X
	case *ast.NullCheckExpr:
		return n.X
	case *ast.BetweenExpr:
		return n.X
	case *ast.InExpr:
		return n.X
	}
	return nil
}

func compares(n *ast.BinaryExpr) bool {
	return slices.Contains([]ast.Operator{ast.OpEq, ast.OpNe, ast.OpLt, ast.OpLe, ast.OpGt, ast.OpGe}, n.Op)
}

func uncollated(n ast.Node) ast.Node {
	if c, ok := bare(n).(*ast.CollateExpr); ok {
		return c.X
	}
	return n
}

// keepsOrder reports whether an operand leaves a column of some kind its own collation.
func keepsOrder(operand ast.Node, kind Kind) bool {
	c, ok := bare(operand).(*ast.CollateExpr)
	switch {
	case !ok:
		return true
	case kind == Time:
		return lower(c.Name) == "timestamp"
	case kind == Text:
		return lower(c.Name) == "binary"
	}
	return true
}

// isConstant reports whether an expression reads no row, and has neither an affinity nor a collation.
func isConstant(n ast.Node) bool {
	var operands []ast.Node
	switch n := n.(type) {
	case *ast.Literal, *ast.BindParam, *ast.ParenExpr, *ast.UnaryExpr, *ast.BinaryExpr:
		operands = n.Children()
	case *ast.FuncCall:
		if isAggregate(n) || !slices.Contains(scalarFunctions, lower(n.Name)) {
			return false
		}
		operands = n.Children()[1:] // after the name
	default:
		return false
	}
	return !slices.ContainsFunc(operands, func(n ast.Node) bool { return !isConstant(n) })
}

func mayReadClock(n ast.Node) bool {
	literal, ok := n.(*ast.Literal)
	_, calls := n.(*ast.FuncCall)
	return calls || ok && literal.Kind >= ast.LitCurrentDate
}

// constant returns the index of an expression among the plan's constants.
func (r *rewriter) constant(text string) int {
	if i := slices.Index(r.Constants, text); i >= 0 {
		return i
	}
	r.Constants = append(r.Constants, text)
	return len(r.Constants) - 1
}
