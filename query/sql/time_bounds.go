package sql

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/ncruces/go-sqlite3"
)

// SQLite gives a table only the conditions on bare columns. So a condition such as date(time) = '2024-03-01' gets a
// second one on the column, which it implies. These functions compute the bounds.
const earliestFunction, latestFunction = "granary_earliest", "granary_latest"

var timeFunctions = []string{"date", "datetime", "unixepoch", "julianday"}

// impliedBounds returns the conditions to insert into a statement, by offset.
func impliedBounds(statement string, tokens []*token, catalog *Catalog) map[int]string {
	b := &bounder{statement: statement, catalog: catalog, added: map[int]string{}, shadowed: map[string]bool{}}
	b.group(tokens)
	return b.added
}

type bounder struct {
	statement string
	catalog   *Catalog
	added     map[int]string
	// shadowed has the names that may mean a common table expression.
	shadowed map[string]bool
}

func (b *bounder) group(tokens []*token) {
	for i, t := range tokens {
		if next := at(tokens, i+1); next.is("(") || next.is("as") && at(tokens, i+2).is("(", "not", "materialized") {
			b.shadowed[t.name()] = true
		}
	}
	var table *Table
	for i, t := range tokens {
		b.group(t.inner)
		switch {
		case t.is("select"):
			table = nil
		case t.is("from") && !at(tokens, i-1).is("distinct"):
			table = b.onlyTable(tokens[i+1:])
		case t.is("where") && table != nil:
			b.where(table, tokens[i-1].name(), tokens[i+1:])
		}
	}
}

// onlyTable returns the table of a FROM clause that has no other and is followed by WHERE, or nil.
func (b *bounder) onlyTable(from []*token) *Table {
	length := slices.IndexFunc(from, (*token).separates)
	if !at(from, length).is("where") || length > 3 || length == 3 && !from[1].is("as") || b.shadowed[at(from, 0).name()] {
		return nil
	}
	return b.catalog.Table(from[0].name())
}

// where extends the terms outside parentheses. AND binds more tightly than OR, and no NOT applies to them.
func (b *bounder) where(table *Table, alias string, tokens []*token) {
	for clause, term := range terms(tokens) {
		if clause != "" {
			return
		}
		if len(term) < 4 || !term[0].is(timeFunctions...) || !isTimeColumn(table, alias, term[1].inner) {
			continue
		}
		low, high := term[3:], term[3:]
		and := slices.IndexFunc(term, func(t *token) bool { return t.is("and") })
		if term[2].is("between") && and > 3 {
			low, high = term[3:and], term[and+1:]
		}
		if len(high) == 0 || !isConstant(low) || !isConstant(high) {
			continue
		}
		add := func(operator, function string, operand []*token) {
			b.added[last(term).end] += fmt.Sprintf(" AND %s %s %s('%s', %s) ",
				b.text(term[1].inner), operator, function, term[0].text, b.text(operand))
		}
		if term[2].is("=", "==", "between", ">", ">=") {
			add(">=", earliestFunction, low)
		}
		if term[2].is("=", "==", "between", "<", "<=") {
			add("<", latestFunction, high)
		}
	}
}

func (b *bounder) text(tokens []*token) string { return b.statement[tokens[0].start:last(tokens).end] }

func isTimeColumn(table *Table, alias string, operand []*token) bool {
	if len(operand) == 3 && operand[0].name() == alias && operand[1].is(".") {
		operand = operand[2:]
	}
	return len(operand) == 1 && !operand[0].isLiteral() && slices.ContainsFunc(table.columns, func(c column) bool {
		return c.dimension.isTime() && strings.EqualFold(c.name, operand[0].name())
	})
}

// isConstant reports whether an operand has no affinity, and the same value when it is written twice.
func isConstant(tokens []*token) bool {
	for i, t := range tokens {
		switch {
		case t.isLiteral(), t.startsWith(":@$"), t.is("+", "-", "*", "/", "||", ",", "current_date", "current_timestamp"):
		case (t.is(timeFunctions...) || t.is("now", "date_trunc")) && at(tokens, i+1).is("("):
		case t.is("(") && isConstant(t.inner):
		default:
			return false
		}
	}
	return true
}

func (s *Statement) registerTimeBounds() error {
	// The margin covers the rounding of the functions. The text of every time is between the two defaults.
	bound := func(name, unbounded string, margin, dateMargin time.Duration) error {
		const flags = sqlite3.DETERMINISTIC | sqlite3.INNOCUOUS
		return s.conn.CreateFunction(name, 2, flags, func(ctx sqlite3.Context, arg ...sqlite3.Value) {
			function := arg[0].Text()
			t, ok := timeOfResult(function, borrow(arg[1]))
			if !ok || t.Year() < 1000 || t.Year() > 9000 {
				ctx.ResultText(unbounded)
				return
			}
			if function == "date" {
				t = t.Add(dateMargin)
			}
			ctx.ResultRawText(appendTime(nil, t.Add(margin)))
		})
	}
	return errors.Join(bound(earliestFunction, "", -2*time.Second, 0), bound(latestFunction, "~", 2*time.Second, day))
}

const day = 24 * time.Hour

// timeOfResult returns the time for which one of the timeFunctions returns a value.
func timeOfResult(function string, v value) (_ time.Time, ok bool) {
	if function == "date" || function == "datetime" {
		t, ok := parseTime(string(v.bytes))
		return t, ok && v.class == sqlite3.TEXT
	}
	seconds := float64(v.integer) + v.real
	if function == "julianday" {
		const unixEpoch = 2440587.5
		seconds = (seconds - unixEpoch) * day.Seconds()
	}
	return time.Unix(int64(math.Round(seconds)), 0), v.isNumber() && math.Abs(seconds) < 1e12
}
