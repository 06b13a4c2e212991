package sql

import (
	"slices"

	"github.com/granary-dev/granary/grains/app"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// tableUse is an operand that reads a table, and that its SELECT matches with the rows of the other operands.
type tableUse struct {
	// in is the first token of the SELECT.
	in, operand *token
	// required means that a row without a match is dropped.
	required bool
}

// usesOf returns the uses of a table in a valid statement.
func usesOf(tokens []*token, isTable func(name string) bool) []tableUse {
	f := &combineFinder{isTable: isTable}
	f.query(tokens)
	return f.matched
}

// noteUse takes the token at i, which reads the table. It leaves out a scalar subquery without a condition.
func (f *combineFinder) noteUse(tokens []*token, i int, joined, optional bool) {
	t, tested := tokens[i], at(tokens, i-1).is("in", "exists")
	switch {
	case t.inner != nil && !t.isQuery(): // its own operands are noted
	case joined || tested || hasCondition(t):
		required := joined && !optional || tested && !at(tokens, i-2).is("not")
		f.matched = append(f.matched, tableUse{in: f.current, operand: t, required: required})
	}
}

func hasCondition(t *token) bool {
	return t.is("where", "on", "having") || slices.ContainsFunc(t.inner, hasCondition)
}

// TableNames returns the names that a valid statement uses as tables, in lower case.
func TableNames(statement string) (names []string) {
	usesOf(tokenize(plainSpaces(statement)), func(name string) bool {
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
		return false
	})
	return names
}

// LateMatch returns a table in which a valid statement looks for matches of the source's rows, although those may be
// stored later. It returns nil if there is none. A state counts only if a row without a match is dropped.
func (c *Catalog) LateMatch(statement string, source *Table) *Table {
	tokens := tokenize(plainSpaces(statement))
	uses := func(t *Table) []tableUse {
		return usesOf(tokens, func(name string) bool { return c.Table(name) == t })
	}
	ofSource := uses(source)
	for _, name := range TableNames(statement) {
		other := c.Table(name)
		if other == nil || other == source || other.Type == sqlv1.TableType_TABLE_TYPE_SYSTEM || other.produces(source) {
			continue
		}
		for _, use := range uses(other) {
			meets := func(s tableUse) bool { return s.in == use.in && s.operand != use.operand }
			if (use.required || other.Type != sqlv1.TableType_TABLE_TYPE_STATE) && slices.ContainsFunc(ofSource, meets) {
				return other
			}
		}
	}
	return nil
}

// produces reports whether a table has the states of the grains that store the rows of another.
func (t *Table) produces(rows *Table) bool {
	switch {
	case t.Type != sqlv1.TableType_TABLE_TYPE_STATE:
		return false
	case t.App != "":
		return t.App == rows.App && t.Scan.Name == app.EntityKind
	case rows.Type == sqlv1.TableType_TABLE_TYPE_STREAM:
		return slices.Contains(t.streams, rows.Scan.Name)
	}
	return rows.Type == sqlv1.TableType_TABLE_TYPE_EVENT && t.Scan.Name == rows.Scan.Name
}
