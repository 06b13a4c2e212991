package sql

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// aggregateName matches the aggregate functions of a connection, except min and max, which are also scalar.
var aggregateName = regexp.MustCompile(`^(count|sum|total|avg|group_concat|string_agg|jsonb?_group_\w+|median|mode|` +
	`count_if|stddev|variance|percentile\w*|\w+_(pop|samp)|corr|regr_\w+|every|some|decimal_sum|bit_(and|or|xor))$`)

// CombinesRows names a construct, such as "GROUP BY", that makes a result row depend on several rows of a table, or on
// the absence of one. It returns "" if a valid statement takes each of the table's rows alone.
func CombinesRows(statement string, isTable func(name string) bool) string {
	f := &combineFinder{isTable: isTable}
	f.query(tokenize(plainSpaces(statement)))
	return f.found
}

// combineFinder follows the rows of one table through a statement.
type combineFinder struct {
	isTable func(name string) bool
	// common has the common table expressions in scope, and whether each reads the table.
	common map[string]bool
	found  string
	// matched has the table's uses, and current is the first token of the SELECT that is being read.
	matched []tableUse
	current *token
}

func (f *combineFinder) note(construct string) { f.found = cmp.Or(f.found, construct) }

// query reports whether a query reads the table.
func (f *combineFinder) query(tokens []*token) (reads bool) {
	outer := f.common
	defer func() { f.common = outer }()
	tokens = f.with(tokens)
	start, construct := 0, ""
	for i, t := range append(slices.Clip(tokens), &token{}) {
		if !t.is("union", "except", "intersect", "limit", "") {
			continue
		}
		if !at(tokens, i+1).is("all") {
			construct = cmp.Or(construct, strings.ToUpper(t.text))
		}
		reads = f.simpleSelect(tokens[start:i]) || reads
		start = i + 1
	}
	if reads {
		f.note(construct)
	}
	return reads
}

// with opens a scope with a query's common table expressions, and returns the tokens after them.
func (f *combineFinder) with(tokens []*token) []*token {
	end := slices.IndexFunc(tokens, func(t *token) bool { return t.is("select", "values") })
	if end <= 0 {
		return tokens
	}
	f.common = maps.Collect(maps.All(f.common))
	name := ""
	for i, t := range tokens[:end] {
		if at(tokens, i-1).is("with", "recursive", ",") {
			name = t.name()
		} else if t.isQuery() {
			f.common[name] = f.query(t.inner)
		}
	}
	return tokens[end:]
}

// simpleSelect is like query, for one part of a compound query.
func (f *combineFinder) simpleSelect(tokens []*token) bool {
	outer := f.current
	f.current = at(tokens, 0)
	uses := f.uses(tokens, false)
	f.current = outer
	if uses > 0 {
		f.note(groupingOf(tokens))
	}
	if uses > 1 {
		f.note("a self-join or subquery")
	}
	return uses > 0
}

// uses counts the tables and subqueries that read the table. inFrom says that the tokens begin with a table.
func (f *combineFinder) uses(tokens []*token, inFrom bool) (total int) {
	wantsTable, optional := inFrom, false
	for i, t := range tokens {
		previous := at(tokens, i-1)
		switch {
		case t.is("from") && !previous.is("distinct"), t.is(",") && inFrom:
			inFrom, wantsTable, optional = true, true, false
		case t.is("join"):
			if previous.is("outer") {
				previous = at(tokens, i-2)
			}
			wantsTable, optional = true, previous.is("left", "full")
			if total > 0 && previous.is("right", "full") {
				f.note("an outer join")
			}
		case t.startsClause():
			inFrom = t.is("on")
		case t.is("."), at(tokens, i+1).is("."): // a qualifier
		default:
			n := f.operand(t, wantsTable || previous.is("in") && !t.is("("))
			if n > 0 && wantsTable && optional {
				f.note("an outer join")
			}
			if n > 0 && at(tokens, i-2).is("not") && previous.is("in", "exists") {
				f.note("NOT " + strings.ToUpper(previous.text))
			}
			if n > 0 {
				f.noteUse(tokens, i, wantsTable, optional)
			}
			total += n
			wantsTable = false
		}
	}
	return total
}

// operand is like uses, for one token.
func (f *combineFinder) operand(t *token, asTable bool) int {
	reads, isCommon := f.common[t.name()]
	switch {
	case t.isQuery():
		reads = f.query(t.inner)
	case t.inner != nil || !asTable:
		return f.uses(t.inner, asTable)
	case !isCommon:
		reads = f.isTable(t.name())
	}
	if reads {
		return 1
	}
	return 0
}

// groupingOf names the first construct that groups the rows of a SELECT, leaving out its subqueries.
func groupingOf(tokens []*token) (construct string) {
	for i, t := range tokens {
		previous := at(tokens, i-1)
		function := previous.name()
		switch {
		case t.is("group"):
			construct = "GROUP BY"
		case t.is("distinct") && previous.is("select"):
			construct = "DISTINCT"
		case t.is("(") && (aggregateName.MatchString(function) || at(tokens, i+1).is("over")),
			t.is("(") && (function == "min" || function == "max") && len(t.items()) == 1:
			construct = function + "()"
		case !t.isQuery():
			construct = groupingOf(t.inner)
		}
		if construct != "" {
			break
		}
	}
	return construct
}
