package tabular

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/granary-dev/granary/internal/lazyregexp"
)

var (
	totalLabel = lazyregexp.MustCompile(`(?i)^((grand |sub-?)?totals?|sum|summe|gesamt)( ?[:(].*)?$`)
	totalWord  = lazyregexp.MustCompile(`(?i)\b(sub)?totals?\b`)
)

const (
	// minAddends is the number of values whose sums real rows do not equal by chance.
	minAddends = 5
	// maxTotalTexts allows for a label and the names of two groups.
	maxTotalTexts = 3
	// maxShapes bounds the memory for a file with many patterns of empty cells.
	maxShapes = 4096
)

// IsTotalLabel reports whether a text is like "Total" or "Total: 3 cards".
func IsTotalLabel(text string) bool {
	if len(text) < len("sum") { // this runs on every cell, so few may reach the pattern
		return false
	}
	switch [3]byte{text[0] | ' ', text[1] | ' ', text[2] | ' '} {
	case [3]byte{'t', 'o', 't'}, [3]byte{'g', 'r', 'a'}, [3]byte{'s', 'u', 'b'}, [3]byte{'s', 'u', 'm'},
		[3]byte{'g', 'e', 's'}:
		return totalLabel.MatchString(text)
	}
	return false
}

// HasTotalLabel reports whether a cell is a word such as "Total".
func (r *Row) HasTotalLabel() bool { return slices.ContainsFunc(r.Cells, IsTotalLabel) }

// mentionsTotal also accepts "Acme Total".
func mentionsTotal(text string) bool {
	return IsTotalLabel(text) ||
		(strings.Contains(text, "otal") || strings.Contains(text, "OTAL")) && totalWord.MatchString(text)
}

// CheckTotal reports whether a row of a sheet or of delimited text is beyond doubt a total or subtotal: its numbers add
// up the rows above, and it lacks a cell that they all have. A label does not suffice, because a shop can be named
// Total. It marks a doubtful row as bad.
func (r *Row) CheckTotal() (isTotal bool) {
	if r.table.totalRows == nil && !r.mayBeTotal() {
		return false
	}
	verdict := r.table.totals()[r.Line].verdict
	if verdict == doubtfulTotal && r.Err == nil && r.table.Where.Matches(r) {
		r.Err = &RowError{Line: r.Line, Problem: "this looks like a total row; delete it, or if it is real, " +
			"import it from a file of its own"}
	}
	return verdict == certainTotal
}

// IsLabelledSum reports whether a row has a total's label, and in a column the sum of the rows above. A nil column
// stands for any.
func (r *Row) IsLabelledSum(c *Column) bool {
	isWanted := func(i int) bool { return c == nil || slices.Contains(c.indexes, i) }
	return r.HasTotalLabel() && slices.ContainsFunc(r.table.totals()[r.Line].sums, isWanted)
}

// mayBeTotal spares most files the pass that adds up their columns.
func (r *Row) mayBeTotal() bool {
	if t := r.table; t.paths != nil || t.isXML || t.Feed != nil {
		return false
	}
	if !slices.ContainsFunc(r.Cells, func(cell string) bool { return cell == "" || mentionsTotal(cell) }) {
		return false
	}
	texts := 0
	for i := 0; i < len(r.Cells) && texts <= maxTotalTexts; i++ {
		if isText(r.Cells[i]) {
			texts++
		}
	}
	return texts <= maxTotalTexts
}

func isText(cell string) bool {
	_, _, isNumber := readings(cell)
	return cell != "" && !isNumber
}

type verdict int

const (
	realRow verdict = iota
	doubtfulTotal
	certainTotal
)

// total describes a row that may be one.
type total struct {
	match
	labelled bool
	// shape is nil for a row that does not end a group.
	shape   *shape
	verdict verdict
}

// shape is what the rows with the same empty cells have shown. One row can equal a sum by chance, above all the sum of
// a single row, but the subtotals of a file look alike and vouch for each other.
type shape struct {
	// groups counts those that end a group, and addends the values that they add up in groups of several.
	groups, addends int
	// ordinary means that one of them is a real row.
	ordinary bool
}

// judge needs the shapes of the whole file.
func (t total) judge(isLast bool) verdict {
	switch {
	case t.shape == nil:
		return realRow
	case t.explained && t.shape.addends >= minAddends && (t.labelled || !t.shape.ordinary),
		t.explained && t.addends >= minAddends && isLast:
		return certainTotal
	case t.labelled, t.shape.addends >= minAddends, !t.shape.ordinary && (t.addends > 1 || t.shape.groups > 1):
		return doubtfulTotal
	}
	return realRow
}

// totals returns the rows that may be totals, by line.
func (t *Table) totals() map[int]total {
	if t.totalRows != nil {
		return t.totalRows
	}
	t.totalRows = map[int]total{}
	f := totalFinder{shapes: map[string]*shape{}, above: make([]string, len(t.Header))}
	for i := range f.levels {
		f.levels[i] = newAdder(len(t.Header))
	}
	last := 0
	for r, err := range t.Rows() {
		if err != nil { // left to the main pass
			last = 0
			break
		}
		last = r.Line
		found := f.examine(r)
		if found.shape != nil || found.labelled && found.sums != nil {
			t.totalRows[r.Line] = found
		}
		if found.shape == nil {
			addRow(r.Cells, f.levels[:]...)
			copy(f.above, r.Cells)
		}
	}
	for line, found := range t.totalRows {
		found.verdict = found.judge(line == last)
		t.totalRows[line] = found
	}
	return t.totalRows
}

// totalFinder is one pass over the rows.
type totalFinder struct {
	// levels add up the rows since the latest subtotal, since the latest one of two outer groups, and since the start.
	levels [4]*adder
	// above is the latest real row.
	above  []string
	shapes map[string]*shape
	// grouped means that some row has ended a group.
	grouped bool
}

// examine compares a row with those above, and starts a new group after one that may be a total.
func (f *totalFinder) examine(r *Row) (found total) {
	label, above, shaped := f.label(r.Cells)
	shaped = shaped && r.mayBeTotal()
	if !shaped && !r.HasTotalLabel() { // IsLabelledSum takes any shape
		return found
	}
	level := 0
	found.match = f.levels[0].match(r.Cells)
	for i := 1; i < len(f.levels) && !found.explained; i++ {
		m := f.levels[i].match(r.Cells)
		if m.explained || len(m.sums) > len(found.sums) || f.levels[level].rows == 0 {
			found.match, level = m, i
		}
	}
	if !shaped {
		found.labelled = true
		return found
	}
	found.labelled = mentionsTotal(label)
	namesGroup := strings.HasPrefix(label, above+" ") || strings.HasSuffix(label, " "+above)
	s := f.shapeOf(r.Cells, found.labelled)
	switch several := found.addends > 1; { // the first cases prove totals, and the next only end the group
	case found.explained && found.gap && found.labelled && several:
		s.addends += minAddends
	case found.explained && found.leadingGap && several:
		s.addends += found.addends
	case found.explained && found.labelled && (several || f.grouped || namesGroup):
	case found.explained && found.gap && (found.labelled || found.leadingGap || found.addends >= minAddends):
	case found.leadingGap && (found.labelled || s.addends >= minAddends): // a total that is rounded or has a mean
	default:
		s.ordinary = true
		return found
	}
	found.shape, f.grouped = s, true
	s.groups++
	for i := range min(level+1, len(f.levels)-1) {
		f.levels[i] = newAdder(len(f.above))
	}
	return found
}

// label returns the only text that does not repeat the row above, if any, and the cell above it. ok is false if there
// are several.
func (f *totalFinder) label(cells []string) (label, above string, ok bool) {
	for i, cell := range cells[:min(len(cells), len(f.above))] {
		if cell == f.above[i] || !isText(cell) {
			continue
		} else if label != "" {
			return "", "", false
		}
		label, above = cell, f.above[i]
	}
	return label, above, true
}

func (f *totalFinder) shapeOf(cells []string, labelled bool) *shape {
	key := strconv.AppendBool(nil, labelled)
	for _, cell := range cells {
		key = append(key, byte(min(1, len(cell))))
	}
	s := f.shapes[string(key)]
	if s == nil {
		s = &shape{}
		if len(f.shapes) < maxShapes {
			f.shapes[string(key)] = s
		}
	}
	return s
}

// adder adds up the columns of some rows.
type adder struct {
	rows    int
	columns []columnSum
}

type columnSum struct {
	// point and comma are the sums under each decimal mark.
	point, comma float64
	// filled counts the cells that are not empty, and addends the numbers other than 0.
	filled, addends int
}

func newAdder(width int) *adder { return &adder{columns: make([]columnSum, width)} }

// readings returns the value of a cell under each decimal mark, or under the only one that fits.
func readings(cell string) (point, comma float64, ok bool) {
	// Times and most ids are spared the slow parser.
	isCode := strings.ContainsFunc(cell, unicode.IsLetter) && !strings.ContainsAny(cell, " .,$\u00a0")
	if isCode || !strings.ContainsAny(cell, "0123456789") || strings.Contains(cell, ":") || strings.Count(cell, "-") > 1 {
		return 0, 0, false
	}
	n := parseNumber(cell)
	point, _ = strconv.ParseFloat(cmp.Or(n.point, n.comma), 64)
	comma, err := strconv.ParseFloat(cmp.Or(n.comma, n.point), 64)
	return point, comma, err == nil
}

func addRow(cells []string, to ...*adder) {
	for _, a := range to {
		a.rows++
	}
	for i, cell := range cells[:min(len(cells), len(to[0].columns))] {
		point, comma, _ := readings(cell)
		for _, a := range to {
			s := &a.columns[i]
			s.point, s.comma = s.point+point, s.comma+comma
			s.filled += min(1, len(cell))
			if point != 0 {
				s.addends++
			}
		}
	}
}

// match is how a row relates to some rows above it.
type match struct {
	// sums has the indexes of the cells that add them up, and addends the most values in one of those sums.
	sums    []int
	addends int
	// explained means that it has a sum, and no other number than the count of the rows.
	explained bool
	// gap means that it lacks a cell that they all have. A leadingGap precedes a number, unlike most optional cells.
	gap, leadingGap bool
}

func (a *adder) match(cells []string) (m match) {
	// A total may be shown in cents although its values have more digits.
	isNear := func(x, sum float64) bool { return math.Abs(x-sum) <= 0.00501+1e-9*math.Abs(x) }
	others := false
	for i, s := range a.columns {
		if i >= len(cells) || cells[i] == "" {
			m.gap = m.gap || a.rows > 0 && s.filled == a.rows
			continue
		}
		point, comma, isNumber := readings(cells[i])
		m.leadingGap = m.leadingGap || m.gap && isNumber
		switch {
		case !isNumber:
		case !isNear(point, s.point) && !isNear(comma, s.comma):
			others = others || point != float64(a.rows)
		case point != 0:
			m.sums, m.addends = append(m.sums, i), max(m.addends, s.addends)
		}
	}
	m.explained = m.sums != nil && !others
	return m
}
