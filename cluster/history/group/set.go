package group

import (
	"bytes"
	"math"
	"slices"
)

// Group stands for some records.
type Group struct {
	// Key is equal in groups that can be merged.
	Key   []byte
	Count int64
	// Totals has an element for each measured term.
	Totals []Totals
}

// Totals summarizes the values of one term. Either all of them are null, or none is.
type Totals struct {
	// Integer is the sum of integers, and Real that of doubles. Times have neither.
	Integer int64
	Real    Sum
	// Min and Max are exact, because integers of 2^53 and more are not grouped.
	Min, Max float64
}

var nullTotals = Totals{Min: math.Inf(1), Max: math.Inf(-1)}

// IsNull reports whether the values are null.
func (t *Totals) IsNull() bool { return t.Min > t.Max }

func (t *Totals) add(o *Totals) {
	t.Integer += o.Integer
	if o.Real.sum != 0 {
		t.Real.Add(o.Real.Value())
	}
	if o.Min < t.Min {
		t.Min = o.Min
	}
	if o.Max > t.Max {
		t.Max = o.Max
	}
}

// maxSum closes a group, so that neither a leader's sums nor the gateway's can overflow.
const maxSum = 1 << 61

// Set merges groups. The zero value is empty.
type Set struct {
	// Groups are in the order of their creation, and Size estimates their bytes.
	Groups []Group
	Size   int

	open map[string]int
}

// Add reports whether an existing group has taken some records. If not, they form a new one. It keeps no argument.
func (s *Set) Add(key []byte, count int64, totals []Totals) (merged bool) {
	i, found := s.open[string(key)]
	if !found {
		s.create(Group{bytes.Clone(key), count, slices.Clone(totals)})
		return false
	}
	g := &s.Groups[i]
	g.Count += count
	for i := range totals {
		t := &g.Totals[i]
		t.add(&totals[i])
		if t.Integer > maxSum || t.Integer < -maxSum {
			delete(s.open, string(key))
		}
	}
	return true
}

func (s *Set) create(g Group) {
	const groupBytes, totalsBytes = 8, 40
	if s.open == nil {
		s.open = map[string]int{}
	}
	s.open[string(g.Key)] = len(s.Groups)
	s.Groups = append(s.Groups, g)
	s.Size += groupBytes + len(g.Key) + totalsBytes*len(g.Totals)
}
