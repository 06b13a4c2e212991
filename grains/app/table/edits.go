package table

import (
	"iter"
	"slices"
	"strconv"

	"github.com/cespare/xxhash/v2"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// compactAt is the size of a declared list's edits at which they must be merged into its parts.
const compactAt = 256 << 10

// NeedsCompaction reports whether a declared list, which may be nil, takes no more edits.
func NeedsCompaction(l *pb.NamedList) bool { return Parts(l.GetEdits()).Bytes() >= compactAt }

// Edits returns those that set some sorted rows.
func (t Table) Edits(rows []Row) []*pb.ListEdit {
	edits := make([]*pb.ListEdit, len(rows))
	for i, row := range rows {
		edits[i] = &pb.ListEdit{Key: row.Key, Values: row.Values, Stored: t.Parts.Get(row.Key).Values}
	}
	return edits
}

// Holds reports whether some edits would change nothing. It does not need the parts.
func (t Table) Holds(edits []*pb.ListEdit) bool {
	return !slices.ContainsFunc(edits, func(edit *pb.ListEdit) bool { return t.valuesBefore(edit) != edit.Values })
}

// Revision returns a text that changes with the rows of a list, which may be nil. Replays depend on its results.
func Revision(l *pb.NamedList) string {
	hash := xxhash.New()
	for _, part := range l.GetParts() {
		_, _ = hash.WriteString(part + "\n")
	}
	for row := range merge(nil, l.GetEdits(), "") {
		_, _ = hash.WriteString(row.Key + "\t" + row.Values + "\n")
	}
	return strconv.FormatUint(hash.Sum64(), 36)
}

// Edit returns the list after some edits, and how many of them changed a row. It does not need the parts.
func (t Table) Edit(edits []*pb.ListEdit) (_ *pb.NamedList, changed int) {
	old := t.List
	l := &pb.NamedList{Spec: old.Spec, Generation: old.Generation, Parts: old.Parts, Bytes: old.Bytes, Rows: old.Rows}
	var changes, rows []Row
	for _, edit := range edits {
		switch before := t.valuesBefore(edit); {
		case before == edit.Values:
			continue
		case before == "":
			l.Rows++
		case edit.Values == "":
			l.Rows--
		}
		changes = append(changes, Row{edit.Key, edit.Values})
	}
	for row := range merge(t.edits(), Pack(changes), "") {
		if t.live(row) || len(l.Parts) > 0 { // a removal must hide the row of a part
			rows = append(rows, row)
		}
	}
	l.Edits = Pack(rows)
	if t.builtIn() {
		l.Rows, l.Scopes = uint32(len(rows)), scopesOf(rows)
	}
	return l, len(changes)
}

func (t Table) valuesBefore(edit *pb.ListEdit) string {
	switch row := t.edits().Get(edit.Key); {
	case row.Key == "":
		return edit.Stored
	case t.live(row):
		return row.Values
	}
	return ""
}

// merge yields the rows that follow a key, in order. A newer row replaces the older one of its key.
func merge(older, newer Parts, key string) iter.Seq[Row] {
	return func(yield func(Row) bool) {
		for i, j := older.floor(key)+1, newer.floor(key)+1; ; {
			old, _ := older.at(i)
			row, _ := newer.at(j)
			switch {
			case old.Key == row.Key:
				i++
				j++
			case row.Key == "" || old.Key != "" && old.Key < row.Key:
				row = old
				i++
			default:
				j++
			}
			if row.Key == "" || !yield(row) {
				return
			}
		}
	}
}
