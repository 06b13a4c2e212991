package pushdown

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/sqlc-dev/meyer/ast"
)

// query rewrites one SELECT on one table.
type query struct {
	*rewriter
	node    *ast.SelectQuery
	scan    Scan
	alias   *ast.Ident
	columns []Column
	// aggregates is set once an aggregate was found, and inResult within the select list.
	aggregates, inResult bool
	refusal              string
}

// group returns the rewritten text of a SELECT, if its table may be grouped.
func (r *rewriter) group(n *ast.SelectQuery) (_ string, ok bool) {
	for _, from := range n.From {
		if from.Name == nil || from.HasArgs || r.shadowed[lower(from.Name.Name)] {
			continue
		}
		table := from.Name.Name
		q := &query{rewriter: r, node: n, alias: cmp.Or(from.Alias, table), columns: r.schema(table.Name),
			scan: Scan{Table: table.Name, Name: fmt.Sprint("granary groups ", len(r.Scans))}}
		if q.columns == nil {
			continue
		}
		constants := len(r.Constants)
		text := q.rewriteSelect()
		if q.refusal == "" {
			r.Scans = append(r.Scans, &q.scan)
			return text, true
		}
		r.Constants = r.Constants[:constants]
		r.Refusals = append(r.Refusals, Refusal{table.Name, q.refusal})
	}
	return "", false
}

func (q *query) rewriteSelect() string {
	if len(q.node.From) > 1 {
		return q.refuse("a join")
	}
	if contains(q.node.Where, q.isChoiceOfLookups) {
		return q.refuse("OR between lookups")
	}
	if top := q.top(); top != nil {
		return q.rewriteTop(top)
	}
	text := q.splice(q.node, q.rewrite)
	if !q.aggregates && len(q.node.GroupBy) == 0 {
		return q.refuse("no aggregate")
	}
	return text
}

// isChoiceOfLookups finds an OR that SQLite may answer without a scan. It then needs the identity of each row.
func (q *query) isChoiceOfLookups(n ast.Node) bool {
	indexed := func(n ast.Node) bool {
		i := q.columnOf(n)
		return i >= 0 && q.columns[i].Indexed
	}
	or, ok := n.(*ast.BinaryExpr)
	return ok && or.Op == ast.OpOr && contains(or.Y, indexed) && contains(or.X, indexed)
}

func (q *query) refuse(reason string) string {
	q.refusal = cmp.Or(q.refusal, reason)
	return ""
}

// rewrite makes a node have one value in each group, except for its aggregates.
func (q *query) rewrite(n ast.Node) string {
	switch n := n.(type) {
	case *ast.TableRef:
		return " " + quote(q.scan.Name) + " AS " + quote(q.alias.Name) + " "
	case *ast.Star:
		return q.refuse("SELECT *")
	case *ast.SelectStmt, *ast.QualifiedName:
		return q.refuse("a subquery")
	case *ast.Ident, *ast.QualifiedRef:
		return q.reference(n)
	case *ast.ResultColumn:
		q.inResult = true
		defer func() { q.inResult = false }()
		return q.rewriteExcept(n, n.Alias)
	case *ast.OrderingTerm:
		if slices.Contains(q.node.OrderBy, n) && q.isAlias(n.Expr) { // here an alias hides a column
			return q.text(n)
		}
	case *ast.FuncCall:
		return q.call(n)
	case *ast.CollateExpr:
		return q.rewriteExcept(n, n.Name)
	case *ast.LikeExpr:
		return q.rewriteExcept(n, n.Op)
	case *ast.WindowDef:
		return q.rewriteExcept(n, n.Name, n.Base)
	}
	return q.comparison(n)
}

// rewriteExcept rewrites the children of a node, but not those that are no expressions or were analyzed already.
func (q *query) rewriteExcept(n ast.Node, kept ...ast.Node) string {
	return q.splice(n, func(child ast.Node) string {
		if slices.Contains(kept, child) {
			return q.outer(child)
		}
		return q.rewrite(child)
	})
}

// reference groups by the exact value of a column.
func (q *query) reference(n ast.Node) string {
	text, i := q.text(n), q.columnOf(n)
	switch {
	case i >= 0 && (q.columns[i].Kind == Time || q.columns[i].Kind == Unique):
		return q.refuse("each value of " + q.columns[i].Name)
	case i >= 0:
		q.use(i).Exact = true
	case !q.inResult && q.isAlias(n), strings.EqualFold(text, "true"), strings.EqualFold(text, "false"):
	default:
		return q.refuse("a column of another query")
	}
	return text
}

func (q *query) isAlias(n ast.Node) bool {
	name, ok := n.(*ast.Ident)
	return ok && slices.ContainsFunc(q.node.Columns, func(c *ast.ResultColumn) bool {
		return c.Alias != nil && lower(c.Alias) == lower(name)
	})
}

// columnOf returns the index of the column that an expression names, or -1.
func (q *query) columnOf(n ast.Node) int {
	switch n := bare(n).(type) {
	case *ast.Ident:
		return slices.IndexFunc(q.columns, func(c Column) bool { return strings.EqualFold(c.Name, n.Name) })
	case *ast.QualifiedRef:
		if len(n.Parts) == 2 && lower(n.Parts[0]) == lower(q.alias) {
			return q.columnOf(n.Parts[1])
		}
	}
	return -1
}

// kindOf returns Unsupported unless an expression is a column.
func (q *query) kindOf(n ast.Node) Kind {
	i := q.columnOf(n)
	if i < 0 {
		return Unsupported
	}
	return q.columns[i].Kind
}

func (q *query) use(column int) *Use {
	for _, u := range q.scan.Uses {
		if u.Column == column {
			return u
		}
	}
	c := q.columns[column]
	if c.Kind == Unsupported {
		q.refuse("the column " + c.Name)
	}
	u := &Use{Column: column, Exact: c.Kind < Text}
	q.scan.Uses = append(q.scan.Uses, u)
	return u
}

func (q *query) call(n *ast.FuncCall) string {
	name := lower(n.Name)
	switch {
	case n.Over != nil: // a window function runs on the finished groups
	case isAggregate(n):
		q.aggregates = true
		return q.aggregate(n)
	case !slices.Contains(scalarFunctions, name):
		return q.refuse("the function " + name)
	default:
		return q.rewriteExcept(n, n.Name, q.bucketed(n))
	}
	return q.rewriteExcept(n, n.Name)
}

// scalarFunctions give equal results for equal arguments.
var scalarFunctions = strings.Fields(`
	coalesce ifnull nullif if iif min max least greatest typeof
	abs sign round trunc floor ceil ceiling mod pow power sqrt exp ln log log2 log10
	lower upper length trim ltrim rtrim substr substring left right split_part replace instr concat concat_ws format printf
	like glob regexp hex quote char unicode
	json json_array json_object json_extract json_array_length json_type
	date time datetime strftime unixepoch julianday timediff now date_trunc date_part date_diff timezone
	granary_earliest granary_latest`)
