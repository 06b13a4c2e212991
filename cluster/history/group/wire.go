package group

import (
	"errors"

	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

var errMalformed = errors.New("the groups of a page do not match its request")

// Encode returns the groups of the page.
func (g *Grouper) Encode() *scanv1.Groups {
	m := &scanv1.Groups{Rows: g.rows}
	for _, group := range g.set.Groups {
		m.Keys = append(m.Keys, group.Key)
		m.Counts = append(m.Counts, group.Count)
		for _, t := range group.Totals {
			m.Integers = append(m.Integers, t.Integer)
			m.Reals = append(m.Reals, t.Real.Value())
			m.Minimums = append(m.Minimums, t.Min)
			m.Maximums = append(m.Maximums, t.Max)
		}
	}
	return m
}

// Decode reverses [Grouper.Encode] for a page with a number of rows.
func Decode(spec *scanv1.Grouping, m *scanv1.Groups, rows int) ([]Group, error) {
	measured := 0
	for _, t := range spec.GetTerms() {
		if t.Measured {
			measured++
		}
	}
	n := len(m.Rows) * measured
	if len(m.Keys) != len(m.Rows) || len(m.Counts) != len(m.Rows) ||
		len(m.Integers) != n || len(m.Reals) != n || len(m.Minimums) != n || len(m.Maximums) != n {
		return nil, errMalformed
	}
	totals := make([]Totals, n)
	for i := range totals {
		totals[i] = Totals{m.Integers[i], Sum{sum: m.Reals[i]}, m.Minimums[i], m.Maximums[i]}
	}
	groups := make([]Group, len(m.Rows))
	for i, row := range m.Rows {
		if int(row) >= rows {
			return nil, errMalformed
		}
		groups[i] = Group{m.Keys[i], m.Counts[i], totals[i*measured : (i+1)*measured]}
	}
	return groups, nil
}
