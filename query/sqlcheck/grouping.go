package sqlcheck

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"

	"github.com/sqlc-dev/meyer/ast"
)

// choosesRow matches the aggregates with which SQLite takes ungrouped columns from the row of the extreme.
var choosesRow = regexp.MustCompile(`(?i)\b(min|max)\s*\(`)

// ungrouped refuses columns outside GROUP BY. It skips joins, which often add a key's attributes.
func (c *checker) ungrouped(s *scope, q *ast.SelectQuery) {
	if len(q.GroupBy) == 0 && q.Having == nil {
		return
	}
	text := c.statement[q.Pos():q.End()]
	affordable := c.spend(len(text) / bytesPerWork)
	if !affordable {
		return
	}
	grouped := c.groupKeys(q)
	var bare []ast.Expr
	for _, result := range q.Columns {
		if name := columnName(result.Expr); name != "" && !grouped[name] {
			bare = append(bare, result.Expr)
		}
	}
	for _, reference := range c.bareColumns(s, q.Having, grouped) {
		if result := shadowedResult(q, reference); result != nil {
			c.refuse(reference, "HAVING reads the table's column, and not the result of that name; write %v", result)
		} else {
			bare = append(bare, reference)
		}
	}
	if len(q.From) != 1 || choosesRow.MatchString(text) {
		return
	}
	for _, reference := range bare {
		c.refuse(reference, "the value comes from an arbitrary row of its group; add it to GROUP BY, or write min(%v)",
			reference)
	}
}

// groupKeys returns the names and texts of the expressions that GROUP BY selects, also by alias or position.
func (c *checker) groupKeys(q *ast.SelectQuery) map[string]bool {
	keys := map[string]bool{}
	add := func(key ast.Expr) { keys[cmp.Or(columnName(key), c.text(key))] = true }
	for _, term := range q.GroupBy {
		add(term)
	}
	for i, result := range q.Columns {
		if keys[nameOf(result.Alias)] || keys[strconv.Itoa(i+1)] {
			add(result.Expr)
		}
	}
	return keys
}

// bareColumns finds the ungrouped columns of a condition. It skips calls, which may be aggregates, and subqueries.
func (c *checker) bareColumns(s *scope, n ast.Node, grouped map[string]bool) (found []ast.Expr) {
	switch e := n.(type) {
	case nil, *ast.FuncCall, *ast.SelectStmt:
		return nil
	case *ast.Ident, *ast.QualifiedRef:
		reference := e.(ast.Expr)
		name := columnName(reference)
		if !grouped[name] && c.hasColumn(s, name) {
			return []ast.Expr{reference}
		}
		return nil
	}
	if grouped[c.text(n)] {
		return nil
	}
	for _, child := range n.Children() {
		found = append(found, c.bareColumns(s, child, grouped)...)
	}
	return found
}

func (c *checker) hasColumn(s *scope, name string) bool {
	return name != "" && c.work <= maxWork && slices.ContainsFunc(s.from, func(r relation) bool {
		_, found := c.find(r.columns, name)
		return found
	})
}

// shadowedResult returns the computed result whose alias an unqualified column hides, or nil.
func shadowedResult(q *ast.SelectQuery, reference ast.Expr) ast.Expr {
	id, unqualified := reference.(*ast.Ident)
	if !unqualified {
		return nil
	}
	for _, result := range q.Columns {
		if nameOf(result.Alias) == nameOf(id) && columnName(result.Expr) != nameOf(id) {
			return result.Expr
		}
	}
	return nil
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
