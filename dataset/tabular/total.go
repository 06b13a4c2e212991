package tabular

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/granary-dev/granary/internal/lazyregexp"
)

var totalLabel = lazyregexp.MustCompile(`(?i)^((grand |sub-?)?totals?|sum|summe|gesamt)( ?[:(].*)?$`)

// minAddends is the number of values whose sum a real row does not equal by chance.
const minAddends = 5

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

// IsTotal reports whether a row of a sheet or of delimited text is beyond doubt a total or subtotal. A label does not
// suffice, because a shop can be named Total. The row has at most one text, and its numbers add up or count the rows
// above. It also has a label and lacks a value that all those rows have, or else it is the last row, has one of these
// two signs, and adds up many values.
func (r *Row) IsTotal() bool { return r.mayBeTotal() && r.table.totals()[r.Line].certain }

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
	empty := 0
	for _, cell := range r.Cells {
		if cell == "" {
			empty++
		}
	}
	if 2*empty < len(r.Cells)-1 && !r.HasTotalLabel() {
		return false
	}
	texts := 0
	for i := 0; i < len(r.Cells) && texts < 2; i++ {
		if r.Cells[i] != "" && !IsNumber(r.Cells[i]) {
			texts++
		}
	}
	return texts < 2
}

// total describes a row that may be one.
type total struct {
	// sums has the indexes of the cells that add up the rows above.
	sums    []int
	certain bool
}

// totals returns the rows that may be totals, by line.
func (t *Table) totals() map[int]total {
	if t.totalRows != nil {
		return t.totalRows
	}
	t.totalRows = map[int]total{}
	all, group := newAdder(len(t.Header)), newAdder(len(t.Header))
	lastLikely := 0
	for r, err := range t.Rows() { // errors are left to the main pass
		if err != nil {
			return t.totalRows
		}
		lastLikely = 0
		labelled, shaped := r.HasTotalLabel(), r.mayBeTotal()
		var found total
		for _, above := range []*adder{all, group} {
			if !labelled && !shaped {
				break
			}
			sums, addends, explained := above.match(r.Cells)
			gap := above.hasGap(r.Cells)
			found.sums = append(found.sums, sums...)
			found.certain = found.certain || shaped && explained && labelled && gap
			if shaped && explained && (labelled || gap) && addends >= minAddends {
				lastLikely = r.Line
			}
		}
		if labelled && found.sums != nil {
			t.totalRows[r.Line] = found
		}
		if found.certain {
			group = newAdder(len(t.Header))
		} else {
			addRow(r.Cells, all, group)
		}
	}
	if lastLikely > 0 {
		t.totalRows[lastLikely] = total{t.totalRows[lastLikely].sums, true}
	}
	return t.totalRows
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
	if !strings.ContainsAny(cell, "0123456789") {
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

// match returns the cells that are sums, and the most values that one of them adds up. The row is explained if it has
// a sum, and no other number than the count of the rows.
func (a *adder) match(cells []string) (sums []int, addends int, explained bool) {
	// A total may be shown in cents although its values have more digits.
	isNear := func(x, sum float64) bool { return math.Abs(x-sum) <= 0.00501+1e-9*math.Abs(x) }
	explained = true
	for i, cell := range cells[:min(len(cells), len(a.columns))] {
		point, comma, isNumber := readings(cell)
		switch s := a.columns[i]; {
		case !isNumber:
		case !isNear(point, s.point) && !isNear(comma, s.comma):
			explained = explained && point == float64(a.rows)
		case point != 0:
			sums, addends = append(sums, i), max(addends, s.addends)
		}
	}
	return sums, addends, explained && sums != nil
}

// hasGap reports whether a row lacks a value that all of the rows have.
func (a *adder) hasGap(cells []string) bool {
	for i, s := range a.columns {
		if s.filled == a.rows && (i >= len(cells) || cells[i] == "") {
			return true
		}
	}
	return false
}
