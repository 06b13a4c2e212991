package sql

import (
	"bytes"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/granary-dev/granary/cluster/history/scan"
)

// virtualTable is a table in one statement.
type virtualTable struct {
	s     *Statement
	table *Table
}

// plan is how one reference to a table is read. SQLite checks each row again, so a plan may return too many.
type plan struct {
	s       *Statement
	table   *Table
	columns []int // those that the statement uses
	terms   []term
	// list is set if the last term is an IN, whose values arrive together.
	list bool
}

// term compares a column with an argument of Filter.
type term struct {
	column  int
	op      sqlite3.IndexConstraintOp
	literal bool
	// time is set if the column is a timestamp and is compared as one.
	time bool
	// exceptTimes is set if another column is equated under the time collation, which differs only for times.
	exceptTimes bool
	// hint is set if the term serves only the leaders' sieve. It affects neither the plan's cost nor a copy's index.
	hint bool
}

const (
	opEQ   = sqlite3.INDEX_CONSTRAINT_EQ
	opNE   = sqlite3.INDEX_CONSTRAINT_NE
	opGT   = sqlite3.INDEX_CONSTRAINT_GT
	opGE   = sqlite3.INDEX_CONSTRAINT_GE
	opLT   = sqlite3.INDEX_CONSTRAINT_LT
	opLE   = sqlite3.INDEX_CONSTRAINT_LE
	opLike = sqlite3.INDEX_CONSTRAINT_LIKE
	opGlob = sqlite3.INDEX_CONSTRAINT_GLOB
)

var operators = map[sqlite3.IndexConstraintOp]string{
	opEQ: "=", opNE: "!=", opGT: ">", opGE: ">=", opLT: "<", opLE: "<=", opLike: "LIKE", opGlob: "GLOB",
}

func (t term) isPattern() bool { return t.op == opLike || t.op == opGlob }

// The sizes of tables and IN lists are unknown.
const assumedRows, assumedList = 1e6, 20

// impossibleCost makes SQLite prefer any other plan.
const impossibleCost = 1e50

// BestIndex takes the conditions that narrow a scan, and those that may join the table to another.
func (v *virtualTable) BestIndex(info *sqlite3.IndexInfo) error {
	p := &plan{s: v.s, table: v.table}
	for i := range v.table.columns {
		if info.ColumnsUsed&(1<<min(i, 63)) != 0 || i < len(v.table.uses) {
			p.columns = append(p.columns, i)
		}
	}
	cost, rows := assumedRows, assumedRows
	var described []string
	take := func(constraint int, t term) {
		p.terms = append(p.terms, t)
		info.ConstraintUsage[constraint].ArgvIndex = len(p.terms)
		described = append(described, v.table.columns[t.column].name+" "+operators[t.op]+" ?")
		cost, rows = cost*p.selectivity(t), rows*p.selectivity(t)
	}
	hint := func(constraint int, t term) {
		if t.literal && p.sifts(t) {
			t.time, t.hint = false, true
			take(constraint, t)
		}
	}
	list, listTerm, narrowest, hasArgument := -1, term{}, 1.0, false
	for i, c := range info.Constraint {
		if c.Column < 0 || operators[c.Op] == "" {
			continue
		}
		_, err := info.RHSValue(i)
		column, collation := v.table.columns[c.Column], strings.ToLower(info.Collation(i))
		asTime := collation == timeCollation || collation == hiddenTimeCollation
		if asTime && column.numeric() { // no collation applies to numbers
			collation, asTime = "binary", false
		}
		t := term{column: c.Column, op: c.Op, literal: err == nil, time: column.declared == typeTimestamp && asTime}
		t.exceptTimes = asTime && !t.time && t.op == opEQ
		// SQLite replaces a column that equals a parameter with that parameter, which then has the column's affinity.
		v.s.numericAffinity = v.s.numericAffinity || column.numeric() && t.op == opEQ && !t.literal && !info.In(i, -1)
		if !c.Usable {
			continue
		}
		if t.op == opNE { // SQLite reports no collation, but equal bytes are equal under each
			hint(i, t)
			continue
		}
		switch rows /= 2; {
		case column.dimension == byArgument:
			if t.op == opEQ && !hasArgument {
				t.time, t.exceptTimes, hasArgument, info.ConstraintUsage[i].Omit = true, false, true, true
				take(i, t)
			}
		case t.isPattern():
			if column.dimension == byKey || column.dimension.isTime() {
				t.time = false // a pattern sees the text
				take(i, t)
			} else {
				hint(i, t)
			}
		case collation != "binary" && !t.time && !t.exceptTimes:
		case info.In(i, -1):
			if list < 0 || column.dimension.findsKey() {
				list, listTerm = i, t
			}
		case p.narrows(t) || !t.literal || t.time:
			take(i, t)
			narrowest = min(narrowest, p.selectivity(t))
		default:
			hint(i, t)
		}
	}
	if listTerm.literal = false; list >= 0 && p.selectivity(listTerm) < narrowest {
		p.list = info.In(list, 1)
		take(list, listTerm)
		cost, rows = cost*assumedList, rows*assumedList
	}
	if !hasArgument && slices.ContainsFunc(p.columns, v.table.isArgument) {
		cost = impossibleCost // the source refuses it
	}
	info.IdxNum, info.IdxStr = len(v.s.plans), strings.Join(described, " AND ")
	info.EstimatedCost, info.EstimatedRows = 10+cost, 1+int64(rows)
	v.choosePath(info)
	v.s.plans = append(v.s.plans, p)
	return nil
}

// sifts reports whether leaders may filter by a term.
func (p *plan) sifts(t term) bool {
	input, _ := p.table.comparedInput(t.column)
	return input != nil
}

// narrows reports whether the dimension of a term's column uses its value.
func (p *plan) narrows(t term) bool {
	d := p.table.columns[t.column].dimension
	return d != 0 && (t.op == opEQ || !d.isLookup())
}

func (p *plan) selectivity(t term) float64 {
	switch {
	case t.hint, p.table.isArgument(t.column):
		return 1
	case t.op != opEQ:
		return 0.6 // one scan is cheaper than an OR of two ranges
	case !p.table.columns[t.column].dimension.findsKey():
		return 1e-3
	case p.table.Scan.Source == scan.States:
		return 1e-6
	}
	return 1e-4
}

func (t *Table) isArgument(column int) bool { return t.columns[column].dimension == byArgument }

// seekable reports whether a scan of one key is cheap.
func (t *Table) seekable() bool { return t.Scan.Source == scan.States || t.Scan.Source == scan.Events }

// argument is the value of a term.
type argument struct {
	value
	// ignored is set if the term must not narrow the read.
	ignored bool
	bound   bool
	// among has all values of an IN that is ignored, if they are known.
	among []value
}

// operand returns a term's value in the form that the column stores, so that scans and copies can compare bytes.
func (p *plan) operand(t term, v value) value {
	if t.time && v.class == sqlite3.TEXT {
		v.bytes = p.s.times.stored(v.bytes)
	}
	return v
}

// keyText returns the text that a key is compared with. A number becomes text only if it has no affinity, as literals
// and parameters do. Otherwise the key becomes a number, and '007' equals 7.
func (p *plan) keyText(t term, a argument) (string, bool) {
	if a.class == sqlite3.INTEGER && (t.literal || a.bound) && !p.s.numericAffinity {
		return strconv.FormatInt(a.integer, 10), true
	}
	return string(a.bytes), a.class == sqlite3.TEXT
}

// equated returns the only value of a text or integer column for which a term holds, if that is certain.
func (p *plan) equated(t term, a argument) (value, bool) {
	if p.table.columns[t.column].numeric() {
		if a.class != sqlite3.TEXT {
			return a.value, a.class == sqlite3.INTEGER
		}
		n, err := strconv.ParseInt(string(a.bytes), 10, 64)
		return integer(n), err == nil && strconv.FormatInt(n, 10) == string(a.bytes)
	}
	key, ok := p.keyText(t, a)
	return text([]byte(key)), ok
}

// request returns the narrowest read that has all rows for the arguments.
func (p *plan) request(arguments []argument) *read {
	r := &read{Request: p.table.Scan, plan: p}
	r.At, r.Project = p.s.run.At, true
	r.Details = r.Details || r.Source == scan.Messages // only the ID tells the messages of one record apart
	for _, i := range p.columns {
		c := &p.table.columns[i]
		r.Fields, r.Project, r.Details = append(r.Fields, c.fields...), r.Project && !c.payload, r.Details || c.details
	}
	slices.Sort(r.Fields)
	r.Fields = slices.Compact(r.Fields)
	for i, t := range p.terms {
		switch a, dimension := arguments[i], p.table.columns[t.column].dimension; {
		case a.ignored, t.hint:
		case dimension == byArgument:
			r.argument = a.value
			r.argument.bytes = bytes.Clone(a.bytes) // the source runs after Filter has returned
		case dimension == byKey:
			if key, ok := p.keyText(t, a); ok {
				r.Keys = r.Keys.Intersect(keyRange(t.op, key))
			}
		case dimension == byTime && a.class == sqlite3.TEXT:
			journalClock.narrow(&r.Time, t.op, string(a.bytes))
		case dimension == byEventTime && a.class == sqlite3.TEXT:
			eventClock.narrow(&r.EventTime, t.op, string(a.bytes))
		case dimension == byRoutedTime && a.class == sqlite3.TEXT:
			journalClock.narrow(&r.routedTime, t.op, string(a.bytes))
		case dimension == byTimeField && a.class == sqlite3.TEXT:
			journalClock.narrow(&r.timeField, t.op, string(a.bytes))
		case dimension.isLookup() && t.op == opEQ:
			if v, ok := p.equated(t, a); ok {
				r.equalities = append(r.equalities, equality{t.column, v})
			}
		}
	}
	for i, a := range arguments {
		if !a.ignored {
			a.among = []value{a.value}
		}
		r.addCondition(p.terms[i], a.bound, a.among)
	}
	if p.table.narrow != nil {
		p.table.narrow(r)
	}
	return r
}

func keyRange(op sqlite3.IndexConstraintOp, s string) scan.KeyRange {
	switch op {
	case opEQ:
		return scan.Key(s)
	case opGE:
		return scan.KeyRange{From: s}
	case opGT:
		return scan.KeyRange{From: s + "\x00"}
	case opLT:
		return scan.KeyRange{To: s}
	case opLE:
		return scan.KeyRange{To: s + "\x00"}
	case opGlob:
		return scan.Prefix(literalPrefix(s, "*?["))
	default: // LIKE ignores the case of ASCII letters, and capitals sort first
		prefix := literalPrefix(s, "%_")
		return scan.KeyRange{From: strings.ToUpper(prefix), To: scan.Prefix(strings.ToLower(prefix)).To}
	}
}

// literalPrefix returns the ASCII characters that every match of a pattern starts with.
func literalPrefix(pattern, wildcards string) string {
	ends := func(r rune) bool { return r == 0 || r > 127 || strings.ContainsRune(wildcards, r) }
	if i := strings.IndexFunc(pattern, ends); i >= 0 {
		return pattern[:i]
	}
	return pattern
}

// clock is the unit of a time column. Its texts ascend from first to last.
type clock struct {
	first, last int64
	time        func(int64) time.Time
}

var (
	journalClock = clock{0, time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC).UnixMicro(), time.UnixMicro}
	eventClock   = clock{math.MinInt64, math.MaxInt64, func(n int64) time.Time { return time.Unix(0, n) }}
)

// search returns the first time whose text is at least s, or the last time. s need not be a valid time.
func (c clock) search(s string) int64 {
	low, high := c.first, c.last
	var b []byte
	for low < high {
		middle := low + int64(uint64(high-low)/2)
		if b = appendTime(b[:0], c.time(middle)); string(b) < s {
			low = middle + 1
		} else {
			high = middle
		}
	}
	return low
}

func (c clock) narrow(i *scan.Interval, op sqlite3.IndexConstraintOp, s string) {
	texts := keyRange(op, s)
	if from := c.search(texts.From); from != c.first && (i.From == 0 || from > i.From) {
		i.From = from
	}
	if to := c.search(texts.To); to != c.first && to != c.last && (i.To == 0 || to < i.To) {
		i.To = to
	}
}
