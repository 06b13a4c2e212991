package pushdown

import (
	"slices"
	"strconv"

	"github.com/sqlc-dev/meyer/ast"
)

// Top says that a SELECT needs only its first rows in the order of a column, and those that tie with them.
type Top struct {
	Column                 int
	Descending, NullsFirst bool
	// Counts has the indexes of the constants of LIMIT and OFFSET.
	Counts []int
}

// top returns nil unless each row of the result comes from one row of the table, and a number or time orders them.
func (q *query) top() *Top {
	n := q.node
	if n.Limit == nil || len(n.OrderBy) == 0 || len(n.GroupBy) > 0 || n.Having != nil || q.compounded[n] ||
		n.Distinct == ast.DistinctDistinct {
		return nil
	}
	for _, child := range n.Children() {
		if child != ast.Node(n.Where) && contains(child, mayReadOtherRows) {
			return nil
		}
	}
	first := n.OrderBy[0]
	order := q.orderedBy(first.Expr)
	if q.kindOf(order) < Integer {
		return nil
	}
	descending := first.Order == ast.SortDesc
	return &Top{Column: q.columnOf(order), Descending: descending,
		NullsFirst: first.Nulls == ast.NullsFirst || first.Nulls != ast.NullsLast && !descending}
}

// mayReadOtherRows is true for aggregates, window functions and subqueries, and for any function that it does not know.
func mayReadOtherRows(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.FuncCall:
		return n.Over != nil || isAggregate(n) || !slices.Contains(scalarFunctions, lower(n.Name))
	case *ast.SelectStmt:
		return true
	}
	return false
}

// orderedBy resolves an alias or a position in ORDER BY. It returns nil if a star may affect that.
func (q *query) orderedBy(term ast.Node) ast.Node {
	position := 0
	name, isName := bare(term).(*ast.Ident)
	if literal, ok := bare(term).(*ast.Literal); ok {
		position, _ = strconv.Atoi(literal.Raw)
	}
	afterStar := false
	for i, c := range q.node.Columns {
		_, isStar := c.Expr.(*ast.Star)
		afterStar = afterStar || isStar
		if i+1 != position && (!isName || c.Alias == nil || lower(c.Alias) != lower(name)) {
			continue
		}
		if afterStar {
			return nil
		}
		return c.Expr
	}
	return term
}

// rewriteTop analyzes the WHERE clause as for groups, so that it holds for all rows of a group or for none.
func (q *query) rewriteTop(top *Top) string {
	q.scan.Top, q.inResult = top, true // an alias would hide the columns that it uses
	for _, count := range q.node.Limit.Children() {
		if !isConstant(count) || contains(count, mayReadClock) {
			return q.refuse("a computed LIMIT")
		}
		top.Counts = append(top.Counts, q.constant(q.outer(count)))
	}
	return q.splice(q.node, func(n ast.Node) string {
		if _, isTable := n.(*ast.TableRef); isTable || n == ast.Node(q.node.Where) {
			return q.rewrite(n)
		}
		return q.outer(n)
	})
}
