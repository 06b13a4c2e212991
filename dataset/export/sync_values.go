package export

import (
	"encoding/binary"
	"encoding/json"
	"slices"

	"github.com/granary-dev/granary/internal/sqlvalue"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// converter returns a function that gives a row of a file the current columns.
func (l *layout) converter(stored []syncColumn) func(*sqlv1.Row) *sqlv1.Row {
	if slices.Equal(stored, l.state.Columns) {
		return func(row *sqlv1.Row) *sqlv1.Row { return row }
	}
	var sources []int
	for _, c := range l.state.Columns {
		sources = append(sources, sourceOf(c, stored))
	}
	return func(old *sqlv1.Row) *sqlv1.Row {
		row := &sqlv1.Row{Values: make([]*sqlv1.Value, len(sources))}
		for i, source := range sources {
			row.Values[i] = &sqlv1.Value{}
			if source >= 0 {
				row.Values[i] = old.Values[source]
			}
		}
		var incomplete []string
		listed := l.incompleteOf(row)
		for i, c := range l.state.Columns {
			if c.Definition == 0 || c.Role == sqlv1.SyncRole_SYNC_ROLE_FIELD || c.retired() {
				continue
			}
			source := sources[i]
			unknown := source < 0 || stored[source].retired() && row.Values[i].GetKind() == nil
			if unknown || slices.Contains(listed, stored[source].Name) {
				incomplete = append(incomplete, c.Name)
			}
		}
		l.setIncomplete(row, incomplete)
		return row
	}
}

// sourceOf returns the index of the stored column with a column's values, or -1. An edited field takes those of its
// predecessor if its type holds them, because expired events cannot be read again.
func sourceOf(c syncColumn, stored []syncColumn) int {
	if i := slices.IndexFunc(stored, func(s syncColumn) bool { return s.Number == c.Number }); i >= 0 {
		return i
	}
	return slices.IndexFunc(stored, func(s syncColumn) bool {
		widened := s.Stored == sqlv1.ColumnType_COLUMN_TYPE_INTEGER && c.Stored == sqlv1.ColumnType_COLUMN_TYPE_REAL
		return c.Role == sqlv1.SyncRole_SYNC_ROLE_FIELD && s.Role == c.Role && s.Name == c.Name &&
			(s.Stored == c.Stored || widened)
	})
}

// restore gives a row of the table the values of its copy that the table has lost.
func (l *layout) restore(row, old *sqlv1.Row) {
	for i, c := range l.state.Columns {
		lost := c.retired() || i == l.labelledOwner && row.Values[i].GetKind() == nil
		if lost && old.Values[i].GetKind() != nil {
			row.Values[i] = old.Values[i]
		}
	}
	if len(l.state.ExpiredThrough) > 0 {
		l.restoreFeatures(row, old)
		l.restoreLabels(row, old)
	}
}

// restoresValues reports whether the copy of a row that the table has may have other values.
func (l *layout) restoresValues() bool {
	return slices.ContainsFunc(l.state.Columns, syncColumn.retired) || l.incomplete >= 0 && len(l.state.ExpiredThrough) > 0
}

// restoreFeatures keeps the values that were complete before their history expired.
func (l *layout) restoreFeatures(row, old *sqlv1.Row) {
	var remaining []string
	before := l.incompleteOf(old)
	for _, name := range l.incompleteOf(row) {
		i := l.index(name)
		if i < 0 || slices.Contains(before, name) {
			remaining = append(remaining, name)
			continue
		}
		row.Values[i] = old.Values[i]
	}
	l.setIncomplete(row, remaining)
}

// restoreLabels keeps a label that has expired before its event, because shards expire at different moments.
func (l *layout) restoreLabels(row, old *sqlv1.Row) {
	through := l.state.ExpiredThrough[""]
	if journalTime(row.Values[l.id].GetText()) > through {
		return
	}
	for label, time := range l.labelTimes {
		before, labelled := sqlvalue.Timestamp(old.Values[time])
		now, _ := sqlvalue.Timestamp(row.Values[time])
		if labelled && before.UnixMicro() <= through && now.Before(before) {
			row.Values[label], row.Values[time] = old.Values[label], old.Values[time]
		}
	}
}

func (l *layout) isIncomplete(row *sqlv1.Row) bool {
	return l.incomplete >= 0 && row.Values[l.incomplete].GetKind() != nil
}

func (l *layout) incompleteOf(row *sqlv1.Row) (names []string) {
	if l.isIncomplete(row) {
		_ = json.Unmarshal([]byte(row.Values[l.incomplete].GetText()), &names) // the cluster has written it
	}
	return names
}

func (l *layout) setIncomplete(row *sqlv1.Row, names []string) {
	if l.incomplete < 0 {
		return
	}
	row.Values[l.incomplete] = &sqlv1.Value{}
	if len(names) > 0 {
		list, _ := json.Marshal(names) // it cannot fail
		row.Values[l.incomplete] = textValue(string(list))
	}
}

// appendStored appends a row as a file has it, so that the bytes are the same when it is read back.
func (l *layout) appendStored(b []byte, row *sqlv1.Row) []byte {
	for i, c := range l.columns {
		v := c.encode(row.Values[i], i)
		b = append(v.AppendBytes(b), byte(v.DefinitionLevel()))
		b = binary.LittleEndian.AppendUint32(b, uint32(len(b)))
	}
	return b
}
