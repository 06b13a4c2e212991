package sql

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// collator adds the time collation to a statement's comparisons. SQLite gives that collation only to bare columns, and
// would compare max(time) with '2024-03-01T09:30:00Z' as plain text. The collation leaves all other values as they
// are, so no type inference is needed.
type collator struct {
	// columns has the collation of each name that can only mean a column of a table, or an alias with a COLLATE.
	columns map[string]string
	added   map[int]string // collations by offset in the statement, and finally the texts to insert
	err     error
}

// collateTimes rewrites a valid statement that reads the given tables. It also adds the [impliedBounds].
func collateTimes(statement string, catalog *Catalog, tables []*Table) (string, error) {
	c, tokens := &collator{columns: map[string]string{}, added: map[int]string{}}, tokenize(statement)
	for _, t := range tables {
		for _, column := range t.columns {
			name, collation := strings.ToLower(column.name), "binary"
			if column.declared == typeTimestamp {
				collation = timeCollation
			}
			if known, found := c.columns[name]; found && known != collation {
				collation = ""
			}
			c.columns[name] = collation
		}
	}
	c.findAliases(tokens)
	c.group(tokens, true)
	for _, offset := range catalog.mixedTimes(statement) {
		c.added[offset] = timeCollation
	}
	for offset, collation := range c.added {
		c.added[offset] = " COLLATE " + collation + " "
	}
	for offset, bounds := range impliedBounds(statement, tokens, catalog) {
		c.added[offset] += bounds
	}
	c.keepNames(statement, tokens)
	var out strings.Builder
	done := 0
	for _, offset := range slices.Sorted(maps.Keys(c.added)) {
		out.WriteString(statement[done:offset] + c.added[offset])
		done = offset
	}
	return out.String() + statement[done:], c.err
}

// keepNames gives each changed result of a subquery its original text as an alias, because that text is its name.
func (c *collator) keepNames(statement string, tokens []*token) {
	for _, t := range tokens {
		c.keepNames(statement, t.inner)
		for _, result := range t.results() {
			start, end := result[0].start, last(result).end
			isColumn := len(result) == 3 && result[1].is(".") // it keeps its name, without the table's
			if !hasAlias(result) && !isColumn && c.changes(start, end) {
				c.added[end] += ` AS "` + strings.ReplaceAll(statement[start:end], `"`, `""`) + `" `
			}
		}
	}
}

func (c *collator) changes(start, end int) bool {
	for offset := end; offset > start; offset-- {
		if c.added[offset] != "" {
			return true
		}
	}
	return false
}

// findAliases forgets the columns whose names the statement also gives to something else.
func (c *collator) findAliases(tokens []*token) {
	for i, t := range tokens {
		if t.is("(") && at(tokens, i+1).is("as") && at(tokens, i+2).is("(", "not", "materialized") {
			for _, name := range t.inner { // the columns of a common table expression
				c.columns[name.name()] = ""
			}
		}
		c.findAliases(t.inner)
	}
	for clause, term := range terms(tokens) {
		n := len(term) - 1
		if clause != "select" || !hasAlias(term) {
			continue
		}
		alias, value := term[n].name(), term[:n]
		if last(value).is("as") {
			value = value[:n-1]
		}
		known, taken := c.columns[alias]
		taken = taken && known != "binary"
		switch own, column := ownCollation(value), operandBefore(value); {
		case own == "" && !taken && c.collationOf(column) == "binary" && !slices.ContainsFunc(value, (*token).compares):
			c.columns[alias] = "binary" // a text column under another name
		case own != "" || column.name() != alias:
			c.columns[alias] = own
		}
	}
}

// ownCollation returns the first collation that an expression names.
func ownCollation(tokens []*token) string {
	for i, t := range tokens {
		if t.is("collate") {
			return at(tokens, i+1).text
		} else if t.isQuery() {
			continue
		}
		if own := ownCollation(t.inner); own != "" {
			return own
		}
	}
	return ""
}

// operandBefore returns the token that is the whole operand at the end of tokens, or an empty one.
func operandBefore(tokens []*token) *token {
	i := len(tokens) - 1
	for at(tokens, i-1).is(".") {
		i -= 2
	}
	if before := at(tokens, i-1); before.bindsTightly() || before.endsOperand() || before.is("over") {
		return &token{}
	}
	return last(tokens)
}

// operandAfter is like operandBefore for the right side of a comparison.
func operandAfter(tokens []*token) *token {
	i := 0
	for at(tokens, i).is("not", "distinct", "from") {
		i++
	}
	for at(tokens, i+1).is(".") {
		i += 2
	}
	if next := at(tokens, i+1); next.bindsTightly() || next.is("(") || at(tokens, i).bindsTightly() {
		return &token{}
	}
	return at(tokens, i)
}

func (c *collator) collationOf(operand *token) string {
	if operand.isLiteral() || operand.is("", "(", "case") {
		return ""
	}
	return c.columns[operand.name()]
}

func (t *token) isTime() bool {
	if !t.isString() {
		return false
	}
	_, ok := parseTime(t.name())
	return ok
}

// neverTime reports whether an operand is a constant that is not a time, or a list of such constants.
func neverTime(operand *token) bool {
	if operand.is("(") {
		return !slices.ContainsFunc(operand.inner, func(t *token) bool { return !t.is(",") && !neverTime(t) })
	}
	return operand.isLiteral() && !operand.isTime()
}

// group collates the terms of a group. With passes, the value of a term may become the group's.
func (c *collator) group(tokens []*token, passes bool) {
	for clause, term := range terms(tokens) {
		before := len(c.added)
		for i, t := range term {
			if len(t.inner) > 0 {
				c.nested(at(term, i-1), t)
			}
		}
		// The collation spreads outward, to a sort or a compound that mixes the literal with stored times.
		if first := at(term, 0); passes && first.isTime() && (len(term) == 1 || clause == "select" && term[1].is("as")) {
			c.added[first.end] = timeCollation
		}
		spreads, own := len(c.added) > before, ownCollation(term)
		for i, t := range term {
			if !t.compares() || startsFrame(term, i) {
				continue
			}
			if left := term[:i]; last(left).is("not") {
				c.comparison(left[:i-1], t, operandAfter(term[i+1:]), own, spreads)
			} else {
				c.comparison(left, t, operandAfter(term[i+1:]), own, spreads)
			}
		}
	}
}

// nested collates a group, and the comparisons that a function or CASE makes with its first operand.
func (c *collator) nested(before, t *token) {
	added := len(c.added)
	c.group(t.inner, t.isQuery() || !before.endsOperand() && !before.is("in") ||
		before.is("coalesce", "ifnull", "iif", "if"))
	first := t.inner[:max(0, slices.IndexFunc(t.inner, func(t *token) bool { return t.is(",", "when") }))]
	if len(first) > 0 && (t.is("case") || before.is("min", "max", "nullif")) {
		c.comparison(first, t, &token{}, ownCollation(t.inner), true)
	}
	// The collation of a condition would replace the one that a result names.
	if len(c.added) > added && (t.is("case") || before.is("iif", "if")) {
		if own := ownCollation(t.inner); own != "" {
			c.added[t.end] = own
		}
	}
}

// malformedTime matches texts that are meant as ISO 8601 times, if [parseTime] refuses them.
var malformedTime = regexp.MustCompile(`^'\d{4}(-\d\d-\d\dt\d|\d{4}t\d|-w\d\d|-\d{3}')`)

// endsInTime reports whether the last operand is a timestamp column, or its minimum or maximum.
func (c *collator) endsInTime(tokens []*token) bool {
	if last(tokens).is("(") && at(tokens, len(tokens)-2).is("min", "max") {
		tokens = last(tokens).inner
	}
	return c.collationOf(operandBefore(tokens)) == timeCollation
}

// comparison collates the left operand, whose collation takes precedence. Spreads means that a collation was added
// within an operand, so that any other must be made explicit.
func (c *collator) comparison(left []*token, operator, right *token, own string, spreads bool) {
	operand := operandBefore(left)
	for operand.is("(") && len(operand.inner) == 1 { // redundant parentheses
		operand = operand.inner[0]
	}
	if operand.is("(") && !operand.isQuery() && len(operand.items()) > 1 {
		for _, item := range operand.items() { // a row value takes no collation
			c.comparison(item, operator, &token{}, own, spreads)
		}
		return
	}
	collation := cmp.Or(own, c.collationOf(operand))
	if !operator.is("between") {
		collation = cmp.Or(collation, c.collationOf(right))
	}
	// Other expressions may yield text of these forms, such as a week from strftime or an invoice number.
	withTime := collation == timeCollation || collation == "" && c.endsInTime(left)
	if withTime && !operator.is("=", "==", "!=", "<>", "is") {
		for _, t := range []*token{operand, right} {
			if malformedTime.MatchString(t.text) && !t.isTime() {
				c.err = invalid("cannot compare with %.40s: want a time such as '2024-03-01T09:30:00Z', "+
					"or add COLLATE binary to compare text", strings.ToUpper(t.text))
			}
		}
	}
	switch {
	case len(left) == 0, operand.isQuery() && selectsSeveral(operand):
	case collation != "" && collation != timeCollation:
		if spreads {
			c.added[last(left).end] = collation
		}
	case own != "", c.collationOf(operand) != "", neverTime(operand), neverTime(right) && !operator.is("between"):
	default:
		c.added[last(left).end] = timeCollation
	}
}

// selectsSeveral reports whether a subquery may be a row value.
func selectsSeveral(query *token) bool {
	next := 0
	for clause, term := range terms(query.inner) {
		if clause == "values" || clause == "select" && (last(term).is("*") || at(query.inner, next+len(term)).is(",")) {
			return true
		}
		next += len(term) + 1
	}
	return false
}
