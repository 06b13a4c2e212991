// Package table stores and searches the rows of an app's lists. A list has immutable, sorted parts and edits on top of
// them, so a node that has the parts reads only the edits after a change. Both have the same packed form.
//
// Invariant: a search needs no index besides what is stored, and modifies nothing.
package table

import (
	"iter"
	"net/netip"
	"slices"
	"strings"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Table is a list with its parts. The zero value is an empty list.
type Table struct {
	List  *pb.NamedList
	Parts Parts
	// Now is the journal time by which the rows of a built-in list expire.
	Now int64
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

// Put stores a list in place of the one with its name.
func Put(s *pb.Lists, l *pb.NamedList) {
	s.Named = slices.DeleteFunc(s.Named, func(other *pb.NamedList) bool { return other.Spec.Name == l.Spec.Name })
	if l.Rows > 0 {
		s.Named = append(s.Named, l)
	}
}

func (t Table) edits() Parts  { return t.List.GetEdits() }
func (t Table) builtIn() bool { return IsBuiltIn(t.List.GetSpec().GetName()) }

// live reports whether a row is neither removed nor expired.
func (t Table) live(row Row) bool {
	if row.Values == "" || !t.builtIn() {
		return row.Values != ""
	}
	until := untilOf(row)
	return until == 0 || until > t.Now
}

// Find returns the row of a text, or that of the smallest range around an address or range.
func (t Table) Find(text string) (_ Row, found bool) {
	switch {
	case t.builtIn():
		scope, key, _ := strings.Cut(text, "/")
		return t.FindIn(scope, key, true)
	case t.List == nil || len(text) > MaxKeyBytes:
		return Row{}, false
	case t.List.Spec.Cidr:
		sought, ok := parseSought(text)
		if !ok {
			return Row{}, false
		}
		return t.findRange("", sought)
	}
	return t.get(textKey(t.List.Spec, text))
}

// FindIn is [Table.Find] for a key of an entity or field in a built-in list.
func (t Table) FindIn(scope, key string, addresses bool) (row Row, found bool) {
	row, found = t.get(scopedKey(scope, key))
	if found || !addresses {
		return row, found
	}
	sought, ok := parseSought(key)
	if ok && sought.IsSingleIP() && strings.Trim(key, "0123456789.") != "" { // plain IPv4 has one spelling
		row, found = t.get(scopedKey(scope, sought.Addr().String()))
	}
	if ok && !found && t.edits().hasRanges() {
		return t.findRange(scope, sought)
	}
	return row, found
}

// Row returns the row of a stored key. It has no values if the list lacks the key.
func (t Table) Row(key string) Row {
	row, found := t.get(key)
	if !found {
		return Row{Key: key}
	}
	return row
}

func (t Table) get(key string) (_ Row, found bool) {
	row := t.edits().Get(key)
	if row.Key == "" {
		row = t.Parts.Get(key)
	}
	return row, t.live(row)
}

func (t Table) findRange(scope string, inner netip.Prefix) (_ Row, found bool) {
	unedited := func(row Row) bool { return t.edits().Get(row.Key).Key == "" }
	row := t.Parts.smallestAround(scope, inner, unedited)
	edit := t.edits().smallestAround(scope, inner, t.live)
	if edit.Key > row.Key { // the smaller range sorts later
		row = edit
	}
	return row, row.Key != ""
}

// After yields the rows that follow a stored key, in order.
func (t Table) After(key string) iter.Seq[Row] {
	return func(yield func(Row) bool) {
		for row := range merge(t.Parts, t.edits(), key) {
			if t.live(row) && !yield(row) {
				return
			}
		}
	}
}
