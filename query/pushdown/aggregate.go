package pushdown

import (
	"fmt"
	"strings"

	"github.com/sqlc-dev/meyer/ast"
)

var rows = quote(RowsColumn)

func isAggregate(n *ast.FuncCall) bool {
	switch lower(n.Name) {
	case "count":
		return true
	case "count_if", "sum", "total", "avg", "min", "max":
		return len(n.Args) == 1
	}
	return false
}

func (q *query) aggregate(n *ast.FuncCall) string {
	if len(n.OrderBy) > 0 {
		return q.refuse("ORDER BY in an aggregate")
	}
	if n.Distinct { // it ignores how often a value occurs
		return q.rewriteExcept(n, n.Name)
	}
	name, filter := lower(n.Name), ""
	if n.Filter != nil {
		filter = "FILTER (WHERE " + q.rewrite(n.Filter) + ") "
	}
	a := addend{"1", "0"}
	switch {
	case len(n.Args) == 0:
	case name == "min", name == "max": // SQLite's own, because they choose the row of the bare columns
		return fmt.Sprintf(" %s(%s) %s", name, q.addendOf(n.Args[0], name).value, filter)
	case name == "count":
		a.value = q.addendOf(n.Args[0], name).value
	case name == "count_if":
		name, a.value = "count", "CASE WHEN "+q.rewrite(n.Args[0])+" THEN 1 END"
	default:
		a = q.addendOf(n.Args[0], "sum")
	}
	return fmt.Sprintf(" %s%s(%s, %s, %s) %s", AggregatePrefix, name, a.value, a.times, rows, filter)
}

// addend is what a group adds to an aggregate, in SQL: a total once, or the value that its rows share for each of them.
type addend struct{ value, times string }

// addendOf rewrites the argument of count, sum, min or max.
func (q *query) addendOf(n ast.Node, function string) addend {
	kind := q.kindOf(n)
	switch {
	case kind != Unsupported && function == "count":
		q.use(q.columnOf(n))
		return addend{q.text(n), rows}
	case kind == Integer, kind == Real, kind == Time && function != "sum":
		column := q.columnOf(n)
		q.use(column).Measured = true
		return addend{"coalesce(" + quote(TotalColumn(function, column)) + ", " + q.text(n) + ")", "1"}
	}
	switch n := bare(n).(type) {
	case *ast.CaseExpr:
		return q.choice(n, function)
	case *ast.FuncCall:
		switch name := lower(n.Name); {
		case (name == "iif" || name == "if") && len(n.Args) == 3:
			when := &ast.CaseWhen{When: n.Args[0], Then: n.Args[1]}
			return q.choice(&ast.CaseExpr{Whens: []*ast.CaseWhen{when}, Else: n.Args[2]}, function)
		case (name == "coalesce" || name == "ifnull") && len(n.Args) == 2 && q.columnOf(n.Args[0]) >= 0:
			x, y := q.addendOf(n.Args[0], function), q.addendOf(n.Args[1], function)
			return addend{fmt.Sprintf("coalesce(%s, %s)", x.value, y.value),
				fmt.Sprintf("iif(%s IS NULL, %s, %s)", x.value, y.times, x.times)}
		}
	case *ast.UnaryExpr:
		if function == "sum" && n.Op == ast.OpMinus && q.columnOf(n.X) >= 0 {
			x := q.addendOf(n.X, function)
			return addend{"-(" + x.value + ")", x.times}
		}
	case *ast.BinaryExpr:
		if function == "sum" && (q.isReal(n) || n.Op == ast.OpMul && (q.isFlag(n.X) || q.isFlag(n.Y))) {
			return q.product(n)
		}
	}
	return addend{q.rewrite(n), rows}
}

func (q *query) choice(n *ast.CaseExpr, function string) addend {
	var value, times strings.Builder
	add := func(prefix string, a addend) {
		value.WriteString(prefix + a.value)
		times.WriteString(prefix + a.times)
	}
	add("CASE ", addend{})
	if n.Operand != nil {
		add(q.rewrite(n.Operand), addend{})
	}
	for _, branch := range n.Whens {
		add(" WHEN "+q.rewrite(branch.When)+" THEN ", q.addendOf(branch.Then, function))
	}
	if n.Else != nil {
		add(" ELSE ", q.addendOf(n.Else, function))
	}
	add(" END", addend{})
	return addend{value.String(), times.String()}
}

// product moves a factor or divisor out of a sum. That would be wrong for integers, which truncate and overflow.
func (q *query) product(n *ast.BinaryExpr) addend {
	measurable := func(n ast.Node) bool { return q.kindOf(n) == Integer || q.kindOf(n) == Real }
	summed, factor := n.X, n.Y
	if n.Op == ast.OpMul && (q.isFlag(summed) || !q.isFlag(factor) && !contains(summed, measurable)) {
		summed, factor = factor, summed
	}
	a := q.addendOf(summed, "sum")
	a.value = fmt.Sprintf("(%s) %s (%s)", a.value, n.Op, q.rewrite(factor))
	return a
}

// isReal reports whether an expression is a real, or a product or quotient with one.
func (q *query) isReal(n ast.Node) bool {
	switch n := bare(n).(type) {
	case *ast.Literal:
		return n.Kind == ast.LitFloat && strings.Contains(n.Raw, ".") && !strings.ContainsAny(n.Raw, "eE")
	case *ast.BinaryExpr:
		return (n.Op == ast.OpMul || n.Op == ast.OpDiv) && (q.isReal(n.X) || q.isReal(n.Y))
	}
	return q.kindOf(n) == Real || q.kindOf(n) == Weight
}

// isFlag reports whether an expression is 0, 1 or NULL.
func (q *query) isFlag(n ast.Node) bool { return q.kindOf(n) == Flag || q.subjectOf(bare(n)) != nil }
