package sqlcheck

import (
	"slices"
	"strings"

	"github.com/sqlc-dev/meyer/ast"

	"github.com/granary-dev/granary/grains/app/spec"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// matureColumn returns the column that marks the mature rows of a label, or "" for any other column.
func matureColumn(schema []Column, label Column) string {
	if label.Type != sqlv1.ColumnType_COLUMN_TYPE_INTEGER {
		return ""
	}
	name := label.Name + spec.MatureSuffix
	marks := func(c Column) bool { return c.Name == name && c.Type == sqlv1.ColumnType_COLUMN_TYPE_BOOLEAN }
	if !slices.ContainsFunc(schema, marks) {
		return ""
	}
	return name
}

// youngRate refuses a rate that has read a label since c.matureColumns had some length. A statement that names the
// label's column of mature rows is taken to allow for the others.
func (c *checker) youngRate(rate ast.Expr, since int) {
	for _, mature := range c.matureColumns[since:] {
		if !c.names[strings.ToLower(mature)] {
			c.refuse(rate, "young rows have only some of their labels, so their rate is wrong; add WHERE %s, "+
				"or GROUP BY %[1]s to see the young rows separately", mature)
		}
	}
	c.matureColumns = c.matureColumns[:since]
}
