package sqlcheck

import (
	"slices"
	"strconv"

	"github.com/sqlc-dev/meyer/ast"
)

func (c *checker) call(s *scope, e *ast.FuncCall) value {
	name := nameOf(e.Name)
	if len(e.Args) > 0 && slices.Contains([]string{"floor", "trunc", "round", "ceil", "ceiling", "sum", "avg"}, name) {
		c.wantFraction(e.Args[0], name != "floor" && name != "trunc")
	}
	labels := len(c.matureColumns)
	args := c.values(s, e.Args)
	if name == "avg" {
		c.youngRate(e, labels)
	}
	c.operand(s, e.Filter)
	if e.Over != nil {
		c.window(s, e.Over)
	}
	first := argument(args, 0)
	if first.json && slices.Contains([]string{"sum", "total", "avg", "count_if", "iif", "if"}, name) {
		return c.refuse(e.Args[0], "%s", jsonAsNumber(first))
	}
	switch name {
	case "date", "time", "datetime", "unixepoch", "julianday":
		return c.sqliteTime(e, 0, args, timeClasses[name])
	case "strftime":
		return c.strftime(e, args)
	case "now", "date_trunc", "date_part", "date_diff", "timezone":
		return c.calendarCall(name, args)
	case "percentile":
		return c.percentile(e, argument(args, 1))
	case "timediff":
		return value{class: text}
	case "count", "count_if":
		return value{class: integer, total: true}
	case "length", "row_number", "rank", "dense_rank":
		return value{class: integer}
	case "min", "max", "least", "greatest", "coalesce", "ifnull":
		return computed(args...)
	case "nullif", "first_value", "last_value", "nth_value":
		return computed(first)
	case "lag", "lead":
		return computed(first, argument(args, 2))
	case "iif", "if":
		if len(args) <= 3 {
			return computed(argument(args, 1), argument(args, 2))
		}
	case "sum", "abs", "avg", "total", "round", "floor", "ceil", "ceiling", "trunc",
		"stddev", "stddev_samp", "stddev_pop", "variance", "var_samp", "var_pop",
		"corr", "covar_samp", "covar_pop", "regr_slope", "regr_intercept", "regr_r2":
		return c.numericCall(e, name, args)
	}
	return value{}
}

// argument returns NULL for a missing argument.
func argument(args []value, i int) value {
	if i >= len(args) {
		return value{class: null}
	}
	return args[i]
}

func (c *checker) numericCall(e *ast.FuncCall, name string, args []value) value {
	if i := slices.IndexFunc(args, value.isTime); i >= 0 {
		return c.refuse(e, "%s takes numbers, but a time is text; pass unixepoch(%v), or use date_trunc", name, e.Args[i])
	}
	switch first := argument(args, 0); {
	case first.class == text && first.affinity && (name == "sum" || name == "avg" || name == "total"):
		return c.refuse(e, "%s takes numbers, and counts other text as 0; use count, or CAST(%v AS REAL) if the text "+
			"is a number", name, e.Args[0])
	case name == "round" && len(args) == 2 && isNegative(e.Args[1]):
		return c.refuse(e, "round ignores negative digits; for thousands, write round((%v) / 1000.0) * 1000", e.Args[0])
	case first.isInteger() && (name == "sum" || name == "abs"):
		return value{class: integer, total: name == "sum"}
	case first.class == unixTime || first.class == julianDay:
		return value{class: first.class}
	case name == "avg", name == "round" && argument(args, 1).literal > "0":
		return value{class: float, fractional: true}
	case name == "sum", name == "total", name == "abs":
		return value{class: float, fractional: first.fractional}
	}
	return value{class: float}
}

func (c *checker) percentile(e *ast.FuncCall, percent value) value {
	n, _ := strconv.ParseFloat(percent.literal, 64)
	if 0 < n && n < 1 {
		return c.refuse(e, "percentile takes a percentage from 0 to 100; write percentile_cont(%v, %v) for a fraction, "+
			"or percentile_cont(%[1]v, %[2]v / 100) for less than 1%%", e.Args[0], e.Args[1])
	}
	return value{}
}

func isNegative(expr ast.Expr) bool {
	e, isUnary := unwrap(expr).(*ast.UnaryExpr)
	return isUnary && e.Op == ast.OpMinus
}

// ordering is the last term of a window's ORDER BY. A RANGE with an offset has only one.
type ordering struct {
	value
	expr ast.Expr
}

func (c *checker) window(s *scope, w *ast.WindowDef) ordering {
	c.values(s, w.Partition)
	by := s.windows[nameOf(w.Base)]
	for _, term := range w.OrderBy {
		by = ordering{c.value(s, term.Expr), term.Expr}
	}
	for _, bound := range []*ast.FrameBound{w.StartBound, w.EndBound} {
		if w.Frame == ast.FrameRange && bound != nil && bound.Expr != nil && by.isText() {
			c.refuse(bound, "RANGE ignores the offset, because %v is text; order the window by a number, such as "+
				"unixepoch(TIME) for seconds or julianday(TIME) for days", by.expr)
			break
		}
	}
	return by
}

func (c *checker) series(s *scope, t *ast.TableRef) {
	args := c.values(s, t.Args)
	if slices.ContainsFunc(args, value.isTime) {
		c.refuse(t.Name, yearOnly+"select date(value, 'unixepoch') from "+
			"generate_series(unixepoch(FIRST), unixepoch(LAST), 86400)")
	}
}
