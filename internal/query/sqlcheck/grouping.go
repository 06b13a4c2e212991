package sqlcheck

import (
	"regexp"
	"slices"
	"strconv"

	"github.com/sqlc-dev/meyer/ast"
)

// choosesRow matches the aggregates with which SQLite takes ungrouped columns from the row of the extreme.
var choosesRow = regexp.MustCompile(`(?i)\b(min|max)\s*\(`)

// ungrouped warns of the results that are columns outside GROUP BY. It skips joins, which often add a key's attributes.
func (c *checker) ungrouped(q *ast.SelectQuery) {
	if len(q.GroupBy) == 0 || len(q.From) != 1 {
		return
	}
	const bytesPerWork = 16
	text := c.statement[q.Pos():q.End()]
	affordable := c.spend(len(text) / bytesPerWork)
	if !affordable || choosesRow.MatchString(text) {
		return
	}
	grouped := map[string]bool{}
	for _, term := range q.GroupBy {
		grouped[columnName(term)] = true
		grouped[c.text(term)] = true
	}
	isGrouped := func(name string) bool { return name != "" && grouped[name] }
	for i, result := range q.Columns {
		name := columnName(result.Expr)
		if name != "" && !slices.ContainsFunc([]string{name, nameOf(result.Alias), strconv.Itoa(i + 1)}, isGrouped) {
			c.warn(result.Expr, "the value comes from an arbitrary row of its group; add it to GROUP BY, or write min(%v)",
				result.Expr)
		}
	}
}

// columnName returns "" unless an expression is a column.
func columnName(expr ast.Expr) string {
	switch e := unwrap(expr).(type) {
	case *ast.CollateExpr:
		return columnName(e.X)
	case *ast.QualifiedRef:
		return nameOf(e.Parts[len(e.Parts)-1])
	case *ast.Ident:
		if name := nameOf(e); name != "true" && name != "false" {
			return name
		}
	}
	return ""
}
