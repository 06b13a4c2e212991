package table

import (
	"cmp"
	"slices"
	"strings"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	// compactAt is the size of a list's edits at which they must be merged into its parts.
	compactAt = 256 << 10
	// editOverhead is the memory that an edit takes besides its text.
	editOverhead = 100
)

// EditOf returns the edit of a stored key, or nil.
func EditOf(l *pb.NamedList, key string) *pb.ListEdit {
	i, found := slices.BinarySearchFunc(l.Edits, key, func(e *pb.ListEdit, key string) int {
		return strings.Compare(e.Key, key)
	})
	if !found {
		return nil
	}
	return l.Edits[i]
}

// SetEdits replaces the edits of a list. It keeps the latest one of each key.
func SetEdits(l *pb.NamedList, edits []*pb.ListEdit) {
	slices.SortFunc(edits, func(a, b *pb.ListEdit) int {
		return cmp.Or(strings.Compare(a.Key, b.Key), cmp.Compare(b.Seq, a.Seq))
	})
	l.Edits = slices.CompactFunc(edits, func(a, b *pb.ListEdit) bool { return a.Key == b.Key })
	l.PrefixLengths = nil
	if l.Spec.Cidr {
		for _, e := range l.Edits {
			l.PrefixLengths = withLength(l.PrefixLengths, rangeOf(e.Key))
		}
	}
}

// Edits returns those that set some rows.
func Edits(rows []Row) []*pb.ListEdit {
	edits := make([]*pb.ListEdit, len(rows))
	for i, row := range rows {
		edits[i] = &pb.ListEdit{Key: row.Key, Values: row.Values}
	}
	return edits
}

// NeedsCompaction reports whether a list, which may be nil, takes no more edits.
func NeedsCompaction(l *pb.NamedList) bool {
	size := 0
	for _, e := range l.GetEdits() {
		size += len(e.Key) + len(e.Values) + editOverhead
	}
	return size >= compactAt
}
