// Package pushdown rewrites the aggregates of a statement, so that each row of a table may stand for a group of rows.
// It also reports what those rows must have in common. Conditions and keys stay as they are, for SQLite to evaluate.
// Of a SELECT without aggregates, it reports whether only the first rows in some order are needed.
//
// Invariant: the rewritten statement has the original's result, however far the rows were grouped.
package pushdown

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/sqlc-dev/meyer/ast"
	"github.com/sqlc-dev/meyer/parser"
)

// The names that a rewritten statement uses.
const (
	// RowsColumn has the number of rows that a row stands for.
	RowsColumn = "granary rows"
	// ConstantFunction returns the value of the element of [Plan.Constants] with an index.
	ConstantFunction = "granary_constant"
	// AggregatePrefix precedes count, sum, total and avg. Each takes a value, how often to add it, and RowsColumn.
	AggregatePrefix = "granary_"
)

// TotalColumn names the sum, min or max of a column in a group. It may be NULL if that equals the column.
func TotalColumn(function string, column int) string {
	return fmt.Sprintf("granary %s %d", function, column)
}

// maxStatementBytes bounds the work, which is the size of a statement times its depth.
const maxStatementBytes = 64 << 10

// Kind is what leaders can do with a column.
type Kind uint8

// The kinds.
const (
	Unsupported Kind = iota
	// Unique is never NULL, and can only be counted.
	Unique
	// Opaque can only be a key. So can Flag, which is 0, 1 or NULL, and Weight, which is a real.
	Opaque
	Flag
	Weight
	// The others can be compared with constants. All but Text have totals.
	Text
	Integer
	Real
	Time
)

// Column is a column of a table.
type Column struct {
	Name string
	Kind Kind
	// Indexed is set if a condition on it may replace a scan by a lookup.
	Indexed bool
}

// Plan is a rewritten statement. Its parameters are numbered by their indexes in the original.
type Plan struct {
	Text string
	// Explains is set for an EXPLAIN.
	Explains bool
	// Constants are expressions to evaluate before each run.
	Constants []string
	Scans     []*Scan
	// Refusals says why the other mentions of tables are not grouped.
	Refusals []Refusal
}

// Refusal is why a table is read row by row.
type Refusal struct{ Table, Reason string }

// Scan is a mention of a table that may be grouped.
type Scan struct {
	// Name replaces Table in the statement.
	Table, Name string
	Uses        []*Use
	// Top is nil if the statement aggregates the table. Otherwise the table keeps its columns, and Uses are those of
	// the WHERE clause.
	Top *Top
}

// Use is what the rows of a group must share of a column, besides whether it is NULL.
type Use struct {
	Column int
	Exact  bool
	// Compared has the indexes of the constants that it is compared with.
	Compared []int
	Buckets  []Bucket
	// Measured is set if the statement reads a [TotalColumn].
	Measured bool
}

// Bucket has the indexes of the constants with a unit and a time zone, which is empty for UTC.
type Bucket struct{ Unit, Zone int }

// Rewrite takes a statement that SQLite has accepted, and returns nil if it cannot analyze it. schema returns nil for a
// table that cannot be grouped.
func Rewrite(statement string, schema func(table string) []Column) *Plan {
	if len(statement) > maxStatementBytes {
		return nil
	}
	parsed, err := parser.ParseStatement(statement)
	if err != nil {
		return nil
	}
	r := &rewriter{statement: statement, schema: schema, shadowed: map[string]bool{},
		compounded: map[ast.Node]bool{}}
	ast.Walk(parsed, func(n ast.Node) bool {
		if cte, ok := n.(*ast.CTE); ok {
			r.shadowed[lower(cte.Name)] = true
		}
		if s, ok := n.(*ast.SelectStmt); ok && len(s.Cores) > 1 {
			r.compounded[s.Cores[len(s.Cores)-1]] = true
		}
		return true
	})
	r.Text = r.outer(parsed)
	if r.misplaced {
		return nil
	}
	_, r.Explains = parsed.(*ast.ExplainStmt)
	return &r.Plan
}

type rewriter struct {
	Plan
	statement string
	schema    func(table string) []Column
	// shadowed has the names that may mean a common table expression.
	shadowed map[string]bool
	// compounded has the SELECTs whose ORDER BY and LIMIT belong to a compound.
	compounded map[ast.Node]bool
	// misplaced is set if the parser has reported overlapping nodes.
	misplaced bool
}

// outer rewrites a node outside the grouped queries.
func (r *rewriter) outer(n ast.Node) string {
	if query, ok := n.(*ast.SelectQuery); ok {
		text, grouped := r.group(query)
		if grouped {
			return text
		}
	}
	return r.splice(n, r.outer)
}

// splice returns the text of a node with its children rewritten. It numbers parameters, so that they can be repeated.
func (r *rewriter) splice(n ast.Node, rewrite func(ast.Node) string) string {
	if parameter, ok := n.(*ast.BindParam); ok {
		return fmt.Sprintf("?%d ", parameter.Number)
	}
	children := n.Children()
	slices.SortFunc(children, func(a, b ast.Node) int { return cmp.Compare(a.Pos(), b.Pos()) })
	var out strings.Builder
	done := n.Pos()
	for _, child := range children {
		if child.Pos() < done || child.End() < child.Pos() || child.End() > n.End() {
			r.misplaced = true
			return ""
		}
		out.WriteString(r.statement[done:child.Pos()])
		out.WriteString(rewrite(child))
		done = child.End()
	}
	out.WriteString(r.statement[done:n.End()])
	if result, ok := n.(*ast.ResultColumn); ok && result.Alias == nil && out.String() != r.text(n) {
		out.WriteString(" AS " + quote(r.text(n)) + " ") // its text is its name
	}
	return out.String()
}

func (r *rewriter) text(n ast.Node) string { return r.statement[n.Pos():n.End()] }

func quote(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

func lower(name *ast.Ident) string { return strings.ToLower(name.Name) }

// bare removes the parentheses around an expression.
func bare(e ast.Node) ast.Node {
	if p, ok := e.(*ast.ParenExpr); ok {
		return bare(p.X)
	}
	return e
}

func contains(n ast.Node, matches func(ast.Node) bool) (found bool) {
	ast.Walk(n, func(n ast.Node) bool {
		found = found || matches(n)
		return !found
	})
	return found
}
