package tabular

import (
	"cmp"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/internal/lazyregexp"
	"github.com/granary-dev/granary/internal/shell"
)

const maxConditionBytes = 4096

var (
	conditionParts = lazyregexp.MustCompile(`(?s)^\s*("[^"]*"|'[^']*'|[^=!<>~]+?)\s*(==|!=|<>|<=|>=|!~|=|<|>|~)(.*)$`)
	operandParts   = lazyregexp.MustCompile(`(?s)^\s*(?:"([^"]*)"|'([^']*)'|((?:[^|"'=<>][^|"=<>]*?)??))\s*(\||$)`)
	plainNumber    = lazyregexp.MustCompile(`^-?\d+(\.\d+)?$`)
	isoDate        = lazyregexp.MustCompile(`^\d{4}-\d\d-\d\d`)
	wordValue      = lazyregexp.MustCompile(`^\pL[\pL _-]{3,}$`)
	shellSafe      = lazyregexp.MustCompile(`^[\w=+.,:/@-]+$`)

	errCondition = errors.New("want COLUMN=VALUE, with =, !=, ~, !~, <, <=, > or >=; separate alternatives with |, " +
		"put quotes around a value with operators, and repeat the flag for more conditions")
)

// Filter selects the rows that meet all of its conditions. The zero value selects every row.
//
// A condition compares one column with constants. An expression language would need quoting for most column names,
// and could not read numbers and dates as the file writes them.
type Filter []condition

type condition struct {
	column   *Column
	operator string
	values   []string
	// An ordering has either number or time.
	number *big.Rat
	time   time.Time
}

// NewFilter parses conditions such as "Status=Paid|Refunded" and "Amount>=10". The flag is for messages.
func (t *Table) NewFilter(flag string, conditions []string) (f Filter, err error) {
	for _, text := range conditions {
		c, err := t.parseCondition(text)
		if err == nil {
			err = t.checkSpelling(c)
		}
		if err != nil {
			return nil, fmt.Errorf("%s %q: %w", flag, excerpt.Of(text), err)
		}
		f = append(f, c)
	}
	return f, nil
}

func (t *Table) parseCondition(text string) (c condition, err error) {
	if len(text) > maxConditionBytes {
		return c, fmt.Errorf("a condition may have at most %d bytes", maxConditionBytes)
	}
	m := conditionParts.FindStringSubmatch(text)
	if m == nil || m[1][0] == '(' && !slices.Contains(t.Header, m[1]) {
		return c, errCondition
	}
	c.operator = cmp.Or(map[string]string{"==": "=", "<>": "!="}[m[2]], m[2])
	for rest, more := m[3], true; more; {
		operand := operandParts.FindStringSubmatch(rest)
		if operand == nil || strings.Contains(operand[3], "&&") {
			return c, errCondition
		}
		c.values = append(c.values, operand[1]+operand[2]+operand[3])
		rest, more = rest[len(operand[0]):], operand[4] != ""
	}
	if c.column, err = t.findColumn(strings.Trim(m[1], `"'`)); err != nil || !strings.ContainsAny(c.operator, "<>") {
		return c, err
	}
	switch limit := strings.Join(c.values, "|"); {
	case plainNumber.MatchString(limit):
		c.number, _ = new(big.Rat).SetString(limit)
		return c, nil
	case isoDate.MatchString(limit):
		r := &Row{table: t}
		if c.time = r.Time(&Column{Constant: limit}); r.Err == nil {
			return c, nil
		}
	}
	return c, fmt.Errorf("%s needs a number such as 12.50 or a time such as 2024-03-04 09:15", c.operator)
}

// checkSpelling refuses a word that no row has if a row has nearly that word. Other absent values are allowed, so that
// one command suits each day's export.
func (t *Table) checkSpelling(c condition) error {
	if c.operator != "=" && c.operator != "!=" {
		return nil
	}
	listed, absent := map[string]bool{}, map[string]string{}
	for _, v := range c.values {
		if listed[strings.ToLower(v)] = true; wordValue.MatchString(v) {
			absent[strings.ToLower(v)] = ""
		}
	}
	for text := range t.values(c.column) {
		lower := strings.ToLower(text)
		if delete(absent, lower); len(absent) == 0 {
			break
		}
		for v, near := range absent {
			if near == "" && !listed[lower] && isTypo(v, lower) {
				absent[v] = strings.Clone(text)
			}
		}
	}
	for _, v := range c.values {
		if near := absent[strings.ToLower(v)]; near != "" {
			return fmt.Errorf("no row has %q, but some have %q; correct or remove the value", v, excerpt.Of(near))
		}
	}
	return nil
}

// isTypo reports whether two different texts differ by one character, or by two that are swapped.
func isTypo(a, b string) bool {
	if max(len(a)-len(b), len(b)-len(a)) > utf8.UTFMax {
		return false
	}
	x, y := []rune(a), []rune(b)
	for len(x) > 0 && len(y) > 0 && x[0] == y[0] {
		x, y = x[1:], y[1:]
	}
	for len(x) > 0 && len(y) > 0 && x[len(x)-1] == y[len(y)-1] {
		x, y = x[:len(x)-1], y[:len(y)-1]
	}
	return max(len(x), len(y)) == 1 || len(x) == 2 && len(y) == 2 && x[0] == y[1] && x[1] == y[0]
}

// Examples lists the first values of the columns in Where, for a message.
func (t *Table) Examples() string {
	const perColumn = 5
	var all []string
	for _, c := range t.Where.Columns() {
		var found []string
		for text := range t.values(c) {
			if !slices.Contains(found, text) {
				found = append(found, strings.Clone(text))
			}
			if len(found) == perColumn {
				break
			}
		}
		all = append(all, cmp.Or(c.Name, c.Field)+"="+strings.Join(found, "|"))
	}
	return List(slices.Compact(all))
}

// findColumn returns the column with a name, or else the column of the field with that name.
func (t *Table) findColumn(name string) (*Column, error) {
	found := indexNames(t.Header).find(name)
	for _, c := range t.Columns {
		if Normalize(c.Field) == Normalize(name) && c.Present() && !slices.Contains(t.Header, name) &&
			(len(found) == 0 || slices.Contains(c.indexes, found[0])) {
			return c, nil
		}
	}
	if len(found) != 1 {
		return nil, fmt.Errorf("%d columns match %q; found: %s", len(found), excerpt.Of(name), List(t.Header))
	}
	c := t.column(found[0])
	if i := slices.IndexFunc(t.Columns, c.Is); i >= 0 {
		return t.Columns[i], nil
	}
	return c, nil
}

// Matches reports whether a row meets all conditions. A value that cannot be compared makes the row bad, unless
// another condition excludes the row.
func (f Filter) Matches(r *Row) bool {
	problem := r.Err
	for i := range f {
		r.Err = nil
		if !f[i].matches(r) && r.Err == nil {
			return false
		}
		problem = cmp.Or(problem, r.Err)
	}
	r.Err = problem
	return true
}

func (c *condition) matches(r *Row) bool {
	var order int
	switch {
	case strings.HasSuffix(c.operator, "~"):
		text := strings.ToLower(r.Text(c.column))
		contains := func(part string) bool { return strings.Contains(text, strings.ToLower(part)) }
		return slices.ContainsFunc(c.values, contains) == (c.operator == "~")
	case c.operator == "=", c.operator == "!=":
		return slices.ContainsFunc(c.values, func(v string) bool { return r.equals(c.column, v) }) == (c.operator == "=")
	case r.Missing(c.column):
		return false
	case c.number != nil:
		order = r.rational(c.column).Cmp(c.number)
	default:
		order = r.Time(c.column).Compare(c.time)
	}
	return strings.Contains(c.operator, []string{"<", "=", ">"}[order+1])
}

// equals ignores case. 0 equals $0.00, but the id 7 is not 007.
func (r *Row) equals(c *Column, value string) bool {
	text := r.Text(c)
	if strings.EqualFold(text, value) || value == "" && r.Missing(c) {
		return true
	}
	if !plainNumber.MatchString(value) || isDigits(text) && isDigits(value) || !IsNumber(text) {
		return false
	}
	want, _ := new(big.Rat).SetString(value)
	return r.rational(c).Cmp(want) == 0
}

func (r *Row) rational(c *Column) *big.Rat {
	n, _ := new(big.Rat).SetString(r.Number(c))
	return cmp.Or(n, new(big.Rat))
}

// Reads reports whether a condition is about a column.
func (f Filter) Reads(c *Column) bool {
	return slices.ContainsFunc(f, func(other condition) bool { return other.column.Is(c) })
}

// Lists reports whether a condition lists the wanted values of a column.
func (f Filter) Lists(c *Column) bool {
	return slices.ContainsFunc(f, func(other condition) bool { return other.column.Is(c) && other.operator == "=" })
}

// Columns returns the column of each condition.
func (f Filter) Columns() (columns []*Column) {
	for _, c := range f {
		columns = append(columns, c.column)
	}
	return columns
}

// Quote formats an argument for a command that a message suggests.
func Quote(argument string) string {
	if argument = excerpt.Message(argument, 200); shellSafe.MatchString(argument) {
		return argument
	}
	return shell.Quote(argument)
}
