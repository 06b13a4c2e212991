// Package sqlcheck finds expressions that SQLite accepts but evaluates differently from other databases, such as
// current_date - 7. It infers the types of expressions, and never refuses a value whose type it does not know.
//
// Every expression that it refuses has another spelling with the same result, so no question is ruled out.
package sqlcheck

import (
	"fmt"
	"strings"

	"github.com/sqlc-dev/meyer/ast"
	"github.com/sqlc-dev/meyer/parser"

	"github.com/granary-dev/granary/internal/excerpt"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// Column is a column of a table.
type Column struct {
	Name   string
	Type   sqlv1.ColumnType
	Hidden bool
	// Choices has the values of an enum.
	Choices []string
}

// Schema returns the columns of a table, or nil if it is unknown.
type Schema func(table string) []Column

// Report is the result of [Check].
type Report struct {
	// Mistake quotes the first misleading expression, and gives the spelling that works. It is empty if there is none.
	Mistake string
	// Err is set if a constant unit, field or zone would fail the statement at its first row.
	Err error
	// Timestamps has the indexes of the result columns that come from date_trunc or now.
	Timestamps []int
	// MixedTimes has the offsets at which results end that USING or a compound may compare with times of another form.
	MixedTimes []int
	// YoungLabels has the result columns with the labels of single rows, by index, unless the statement names their
	// column of mature rows. The values are the names of those columns.
	YoungLabels map[int]string
}

// Check takes a statement that SQLite has accepted. Parameters may be missing.
func Check(statement string, schema Schema, parameters []*sqlv1.Parameter) Report {
	parsed, err := parser.ParseString(statement)
	if err != nil || len(parsed) == 0 {
		return Report{}
	}
	c := &checker{statement: statement, schema: schema, parameters: parameterValues(parameters),
		wantsFraction: map[ast.Expr]bool{}, names: map[string]bool{}, literals: map[string]bool{}}
	ast.Walk(parsed[0], c.note)
	query, isQuery := parsed[0].(*ast.SelectStmt)
	if !isQuery {
		c.visit(&scope{}, parsed[0])
		return c.Report
	}
	c.YoungLabels = map[int]string{}
	for i, result := range c.query(&scope{}, query, nil) {
		if result.mature != "" && !result.total && !c.names[strings.ToLower(result.mature)] {
			c.YoungLabels[i] = result.mature
		}
		if result.timestamp {
			c.Timestamps = append(c.Timestamps, i)
		}
	}
	return c.Report
}

// checker visits each node of a statement once.
type checker struct {
	Report
	statement  string
	schema     Schema
	parameters map[string]value
	// names has the columns that the statement names anywhere, and literals has its constants.
	names, literals map[string]bool
	// wantsFraction has the expressions whose context shows whether a division is meant to truncate.
	wantsFraction map[ast.Expr]bool
	// matureColumns has a [value.mature] for each reference to a label so far.
	matureColumns []string
	work          int
}

func (c *checker) note(n ast.Node) bool {
	switch e := n.(type) {
	case *ast.Literal:
		c.literals[e.Value] = true
	case *ast.Ident, *ast.QualifiedRef:
		c.names[columnName(e.(ast.Expr))] = true
	}
	return true
}

// refuse records a mistake, and returns an unknown value. Nodes among the arguments become their text.
func (c *checker) refuse(about ast.Node, format string, args ...any) value {
	if c.Mistake != "" {
		return value{}
	}
	for i, arg := range args {
		if node, ok := arg.(ast.Node); ok {
			args[i] = c.text(node)
		}
	}
	c.Mistake = c.text(about) + ": " + fmt.Sprintf(format, args...)
	return value{}
}

// text returns the start of a node, on one line.
func (c *checker) text(n ast.Node) string {
	const enough = 256
	return excerpt.Of(strings.Join(strings.Fields(c.statement[n.Pos():min(n.End(), n.Pos()+enough)]), " "))
}
