package table

import (
	"slices"
	"sort"
	"strings"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// PartBytes is the size at which a part ends. It fits into one request between nodes.
const PartBytes = 4 << 20

// rowOverhead is the memory that a row takes in a part besides its text.
const rowOverhead = 12

// Row has a key in its stored form, and its values as a JSON array. Without values, there is no row.
type Row struct{ Key, Values string }

// Parts has rows in the order of their keys. No part is empty.
type Parts []*pb.ListPart

// Sorted orders rows in place, and keeps the last one of each key.
func Sorted(rows []Row) []Row {
	slices.SortStableFunc(rows, func(a, b Row) int { return strings.Compare(a.Key, b.Key) })
	last := rows[:0]
	for i, row := range rows {
		if i+1 == len(rows) || rows[i+1].Key != row.Key {
			last = append(last, row)
		}
	}
	return last
}

// Pack takes sorted rows.
func Pack(rows []Row) (parts Parts) {
	var text []byte
	var enclosing []int // the indexes of the previous row and of the ranges around it
	part := &pb.ListPart{}
	for i, row := range rows {
		text = append(text, row.Key...)
		part.Ends = append(part.Ends, uint32(len(text)), uint32(len(text)+len(row.Values)))
		text = append(text, row.Values...)
		scope, r, _ := splitRange(row.Key)
		for len(enclosing) > 0 && !encloses(rows[enclosing[len(enclosing)-1]].Key, scope, r) {
			enclosing = enclosing[:len(enclosing)-1]
		}
		parent := i
		if len(enclosing) > 0 {
			parent = enclosing[len(enclosing)-1]
		}
		part.Parents = append(part.Parents, uint32(i-parent))
		enclosing = append(enclosing, i)
		if len(text)+rowOverhead*rowsIn(part) >= PartBytes || i == len(rows)-1 {
			part.Text = string(text)
			if !strings.Contains(part.Text, rangeMark) {
				part.Parents = nil
			}
			parts = append(parts, part)
			part, text = &pb.ListPart{}, text[:0]
		}
	}
	return parts
}

// Bytes returns the size that counts towards the limits.
func (ps Parts) Bytes() (n int) {
	for _, p := range ps {
		n += len(p.Text) + rowOverhead*rowsIn(p)
	}
	return n
}

func rowsIn(p *pb.ListPart) int { return len(p.Ends) / 2 }

func rowIn(p *pb.ListPart, i int) Row {
	var start uint32
	if i > 0 {
		start = p.Ends[2*i-1]
	}
	return Row{p.Text[start:p.Ends[2*i]], p.Text[p.Ends[2*i]:p.Ends[2*i+1]]}
}

// at returns the row with an index, if any, and the index of the smallest range around it, or -1.
func (ps Parts) at(index int) (_ Row, parent int) {
	i := index
	for _, p := range ps {
		switch {
		case i < 0 || i >= rowsIn(p):
			i -= rowsIn(p)
		case len(p.Parents) == 0 || p.Parents[i] == 0:
			return rowIn(p, i), -1
		default:
			return rowIn(p, i), index - int(p.Parents[i])
		}
	}
	return Row{}, -1
}

// floor returns the index of the last row whose key is not after a key, or -1.
func (ps Parts) floor(key string) int {
	index := -1
	for _, p := range ps {
		n := rowsIn(p)
		if rowIn(p, n-1).Key > key {
			return index + sort.Search(n, func(i int) bool { return rowIn(p, i).Key > key })
		}
		index += n
	}
	return index
}

// Get returns the row of a stored key, or the zero row.
func (ps Parts) Get(key string) Row {
	if row, _ := ps.at(ps.floor(key)); row.Key == key {
		return row
	}
	return Row{}
}

func (ps Parts) hasRanges() bool {
	return slices.ContainsFunc(ps, func(p *pb.ListPart) bool { return len(p.Parents) > 0 })
}
