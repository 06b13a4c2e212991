package sqlcheck

import (
	"cmp"
	"slices"
	"strings"

	"github.com/sqlc-dev/meyer/ast"

	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// maxWork bounds the columns that a check visits, because nested stars multiply them. Later names are unknown.
const maxWork = 1 << 18

// bytesPerWork of the statement take as long to search as a column takes to visit.
const bytesPerWork = 16

type column struct {
	value
	name   string
	hidden bool
	// origin is the result from which it takes its collation. It is nil for a table's column.
	origin ast.Expr
}

// relation is an item of a FROM clause. Its columns are nil if they are unknown.
type relation struct {
	name    string
	columns []column
	// shared has the columns of USING, which * omits.
	shared  []*ast.Ident
	natural bool
}

// scope has the names that an expression can use, in lower case.
type scope struct {
	outer   *scope
	common  map[string][]column // common table expressions
	from    []relation
	results []column
	windows map[string]ordering
}

func nameOf(id *ast.Ident) string {
	if id == nil {
		return ""
	}
	return strings.ToLower(id.Name)
}

// spend counts work, and reports whether the check may go on.
func (c *checker) spend(columns int) bool {
	c.work += 1 + columns
	return c.work <= maxWork
}

// query returns the result's columns, or nil. If it defines a common table expression, it adds that to outer.
func (c *checker) query(outer *scope, q *ast.SelectStmt, defines *ast.CTE) (results []column) {
	s := &scope{outer: outer, common: map[string][]column{}}
	if q.With != nil {
		for _, cte := range q.With.CTEs { // one may refer to a later one
			s.common[nameOf(cte.Name)] = nil
		}
		for _, cte := range q.With.CTEs {
			s.common[nameOf(cte.Name)] = renamed(c.query(s, cte.Select, cte), cte.Columns)
		}
	}
	results = c.core(s, q.Cores[0])
	for _, core := range q.Cores[1:] {
		if defines != nil { // it may be recursive
			outer.common[nameOf(defines.Name)] = renamed(union(results, results), defines.Columns)
		}
		next := c.core(s, core)
		for i := range min(len(results), len(next)) {
			c.match(results[i], next[i])
		}
		results = union(results, next)
	}
	return results
}

func renamed(columns []column, names []*ast.Ident) []column {
	for i := range min(len(columns), len(names)) {
		columns[i].name = nameOf(names[i])
	}
	return columns
}

func union(a, b []column) (out []column) {
	for i := range min(len(a), len(b)) {
		out = append(out, column{name: a[i].name, origin: a[i].origin, value: either(a[i].value, b[i].value)})
		out[i].mature = cmp.Or(a[i].mature, b[i].mature)
	}
	return out
}

func (c *checker) core(outer *scope, core ast.SelectCore) []column {
	q, isSelect := core.(*ast.SelectQuery)
	if !isSelect {
		c.visit(outer, core)
		return nil
	}
	s := &scope{outer: outer, windows: map[string]ordering{}}
	conditions := c.join(s, q.From)
	for _, w := range q.Windows {
		s.windows[nameOf(w.Name)] = c.window(s, w)
	}
	s.results = c.results(s, q.Columns)
	c.values(s, conditions)
	c.operand(s, q.Where)
	c.operand(s, q.Having)
	c.values(s, q.GroupBy)
	for _, term := range q.OrderBy {
		c.value(s, term.Expr)
	}
	c.ungrouped(s, q)
	return s.results
}

// join adds tables to a scope, and returns their arguments and conditions.
func (c *checker) join(s *scope, tables []*ast.TableRef) (expressions []ast.Expr) {
	for _, t := range tables {
		r := relation{shared: t.Using, natural: t.Join != nil && t.Join.Type&ast.JoinNatural != 0}
		switch {
		case t.Select != nil:
			r.columns = c.query(s.outer, t.Select, nil)
		case t.Name != nil:
			r.name = nameOf(t.Name.Name)
			r.columns = c.table(s, r.name)
		default:
			expressions = append(expressions, c.join(s, t.List)...)
		}
		if t.Alias != nil {
			r.name = nameOf(t.Alias)
		}
		if t.Name != nil && nameOf(t.Name.Name) == "generate_series" {
			c.series(s, t)
		} else {
			expressions = append(expressions, t.Args...)
		}
		c.matchShared(s.from, r)
		s.from = append(s.from, r)
		expressions = append(expressions, t.On)
	}
	return expressions
}

func (c *checker) table(s *scope, name string) (columns []column) {
	for ; s != nil; s = s.outer {
		if common, found := s.common[name]; found {
			return common
		}
	}
	if c.work > maxWork {
		return nil
	}
	schema := c.schema(name)
	for _, declared := range schema {
		v := value{class: columnClasses[declared.Type], affinity: true, choices: declared.Choices,
			mature: matureColumn(schema, declared)}
		v.fractional = v.class == float
		if declared.Type == sqlv1.ColumnType_COLUMN_TYPE_JSON {
			v.json, v.label = true, labelColumn(schema, declared.Name)
		}
		columns = append(columns, column{value: v, name: strings.ToLower(declared.Name), hidden: declared.Hidden})
	}
	c.spend(len(columns))
	return columns
}

// labelColumn returns the column of the label with that name, or "".
func labelColumn(schema []Column, name string) string {
	if slices.ContainsFunc(schema, func(c Column) bool { return c.Hidden && c.Name == "_"+name }) {
		return "_" + name
	}
	return ""
}

func (c *checker) results(s *scope, list []*ast.ResultColumn) (results []column) {
	known := true
	for _, result := range list {
		name := result.Alias
		switch e := result.Expr.(type) {
		case *ast.Star:
			columns := c.star(s, nameOf(e.Table))
			results = append(results, columns...)
			known = known && columns != nil
			continue
		case *ast.Ident:
			name = cmp.Or(name, e)
		case *ast.QualifiedRef:
			name = cmp.Or(name, e.Parts[len(e.Parts)-1])
		}
		labels := len(c.matureColumns)
		v := c.value(s, result.Expr)
		if len(c.matureColumns) > labels { // an outer query may take the rate
			v.mature = c.matureColumns[labels]
		}
		results = append(results, column{name: nameOf(name), origin: result.Expr, value: v})
	}
	if !known {
		return nil
	}
	return results
}

func (c *checker) star(s *scope, table string) (columns []column) {
	for _, r := range s.from {
		if table != "" && table != r.name {
			continue
		}
		affordable := c.spend(len(r.columns) * (1 + len(r.shared)))
		if r.columns == nil || r.natural || !affordable {
			return nil
		}
		for _, candidate := range r.columns {
			shared := slices.ContainsFunc(r.shared, func(id *ast.Ident) bool { return nameOf(id) == candidate.name })
			if !candidate.hidden && (table != "" || !shared) {
				columns = append(columns, candidate)
			}
		}
	}
	return columns
}

// resolve looks a name up as SQLite does: in the tables, then among the aliases, then in the enclosing query.
func (c *checker) resolve(s *scope, table, name string) value {
	for ; s != nil && c.work <= maxWork; s = s.outer {
		uncertain := false
		for _, r := range s.from {
			if table != "" && table != r.name {
				continue
			}
			if match, found := c.find(r.columns, name); found {
				return match.value
			}
			uncertain = uncertain || r.columns == nil
		}
		if uncertain {
			return value{}
		}
		if match, found := c.find(s.results, name); found && table == "" {
			return match.value
		}
	}
	if name == "true" || name == "false" {
		return value{class: boolean, constant: true}
	}
	return value{}
}

func (c *checker) find(columns []column, name string) (_ column, found bool) {
	c.spend(len(columns))
	for _, candidate := range columns {
		if candidate.name == name {
			return candidate, true
		}
	}
	return column{}, false
}
