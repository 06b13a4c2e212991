// Package table stores and searches the rows of an app's lists. A named list has immutable, sorted parts and a few
// edits on top of them, so a node that has the parts reads only the edits after a change.
//
// Invariant: a search needs no index besides what is stored, and modifies nothing.
package table

import (
	"iter"
	"net/netip"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Table is a named list with its parts. The zero value is an empty list.
type Table struct {
	List  *pb.NamedList
	Parts Parts
}

// Named returns a list that has rows, or nil.
func Named(s *pb.Lists, name string) *pb.NamedList {
	for _, l := range s.GetNamed() {
		if l.Spec.Name == name {
			return l
		}
	}
	return nil
}

// Find returns the row of a text, or that of the smallest range around an address or range.
func (t Table) Find(text string) (row Row, found bool) {
	switch {
	case t.List == nil || len(text) > MaxKeyBytes:
	case t.List.Spec.Cidr:
		row = t.findRange(text)
	default:
		row = t.findText(textKey(t.List.Spec, text))
	}
	return row, row.Values != ""
}

func (t Table) findText(key string) Row {
	if e := EditOf(t.List, key); e != nil {
		return Row{key, e.Values}
	}
	return Row{key, t.Parts.Values(key)}
}

func (t Table) findRange(text string) Row {
	inner, ok := parseRange(text)
	if !ok {
		return Row{}
	}
	best, bits := t.uneditedRange(inner)
	for r := range around(inner, t.List.PrefixLengths) {
		if r.Bits() <= bits {
			break
		}
		if e := EditOf(t.List, rangeKey(r)); e.GetValues() != "" {
			return Row{e.Key, e.Values}
		}
	}
	return best
}

// uneditedRange relies on the order of keys: a range around another one also contains every row between the two.
func (t Table) uneditedRange(inner netip.Prefix) (_ Row, bits int) {
	for i := t.Parts.floor(rangeKey(inner)); i >= 0; {
		row, parent := t.Parts.at(i)
		if r := rangeOf(row.Key); contains(r, inner) && EditOf(t.List, row.Key) == nil {
			return row, r.Bits()
		}
		i = parent
	}
	return Row{}, -1
}

// After yields the rows that follow a stored key, in order.
func (t Table) After(key string) iter.Seq[Row] {
	return func(yield func(Row) bool) {
		edits := t.List.GetEdits()
		for i := t.Parts.floor(key) + 1; ; {
			row, _ := t.Parts.at(i)
			switch {
			case len(edits) > 0 && (row.Key == "" || edits[0].Key <= row.Key):
				if edits[0].Key == row.Key {
					i++
				}
				row, edits = Row{edits[0].Key, edits[0].Values}, edits[1:]
			case row.Key == "":
				return
			default:
				i++
			}
			if row.Values != "" && row.Key > key && !yield(row) {
				return
			}
		}
	}
}
