package export

import (
	"fmt"
	"slices"
	"strings"

	"github.com/granary-dev/granary/internal/sqlvalue"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// syncColumn is a column of a copy.
type syncColumn struct {
	// Number stays the same when the column is renamed.
	Number     int            `json:"number"`
	Name       string         `json:"name"`
	Role       sqlv1.SyncRole `json:"role,omitempty"`
	Definition uint32         `json:"definition,omitempty"`
	// Stored is wider than Type once a value has needed that.
	Type   sqlv1.ColumnType `json:"type"`
	Stored sqlv1.ColumnType `json:"stored"`
	// LastVersion is set if the table no longer has the column.
	LastVersion uint32 `json:"lastVersion,omitempty"`
}

func (c syncColumn) retired() bool { return c.LastVersion != 0 }

func (c syncColumn) encoder(name string) *column {
	candidates := encodingsOf(c.Stored)
	switch c.Stored {
	case sqlv1.ColumnType_COLUMN_TYPE_REAL:
		candidates = []*encoding{rounded}
	case sqlv1.ColumnType_COLUMN_TYPE_INTEGER:
		candidates = append(candidates, rounded)
	case sqlv1.ColumnType_COLUMN_TYPE_TEXT, sqlv1.ColumnType_COLUMN_TYPE_JSON, sqlv1.ColumnType_COLUMN_TYPE_TIMESTAMP:
		candidates = slices.Concat(candidates, encodingsOf(sqlv1.ColumnType_COLUMN_TYPE_TEXT),
			encodingsOf(sqlv1.ColumnType_COLUMN_TYPE_BLOB))
	}
	return &column{name: name, candidates: candidates}
}

// evolve sets the columns to those of the table, followed by the retired ones. It returns the new names of
// columns, by their old ones.
func (s *syncState) evolve(table *sqlv1.DescribeSyncResponse) (_ *layout, renamed map[string]string) {
	columns, retired := matchColumns(s.Columns, table.Columns)
	taken := func(name string) bool {
		return slices.ContainsFunc(columns, func(c syncColumn) bool { return strings.EqualFold(c.Name, name) })
	}
	for _, c := range retired {
		if !c.retired() {
			c.LastVersion = s.Version
		}
		for taken(c.Name) {
			c.Name = fmt.Sprintf("%s_v%d", c.Name, c.LastVersion)
		}
		columns = append(columns, c)
	}
	renamed = map[string]string{}
	for _, c := range columns {
		i := slices.IndexFunc(s.Columns, func(old syncColumn) bool { return old.Number == c.Number })
		if i >= 0 && s.Columns[i].Name != c.Name {
			renamed[s.Columns[i].Name] = c.Name
		}
	}
	if s.Key == "" {
		s.Key = partitionKey(taken)
	}
	s.Columns, s.Version = columns, table.Version
	return newLayout(s, table), renamed
}

// matchColumns finds each column of a table among the known ones: by name and definition, or else by definition.
func matchColumns(known []syncColumn, table []*sqlv1.SyncColumn) (columns, unmatched []syncColumn) {
	columns, unmatched = make([]syncColumn, len(table)), slices.Clone(known)
	for _, anyName := range []bool{false, true} {
		for i, t := range table {
			found := slices.IndexFunc(unmatched, func(c syncColumn) bool {
				renamable := anyName && (c.Definition != 0 || c.Role != sqlv1.SyncRole_SYNC_ROLE_UNSPECIFIED)
				return c.Definition == t.Definition && c.Type == t.Type && c.Role == t.Role && (c.Name == t.Name || renamable)
			})
			if found >= 0 && columns[i].Number == 0 {
				columns[i] = unmatched[found]
				unmatched = slices.Delete(unmatched, found, found+1)
			}
		}
	}
	last := len(known)
	for i, t := range table {
		if columns[i].Number == 0 {
			last++
			columns[i] = syncColumn{Number: last, Role: t.Role, Definition: t.Definition, Type: t.Type, Stored: t.Type}
		}
		columns[i].Name, columns[i].LastVersion = t.Name, 0
	}
	return columns, unmatched
}

// layout describes the rows of a run.
type layout struct {
	state   *syncState
	columns []*column
	days    Days
	// id and incomplete are indexes of columns. The latter is -1 in a table of events.
	id, incomplete int
	// labelledOwner is the index of [sqlvalue.LabelledOwnerColumn], or -1.
	labelledOwner int
	// labelTimes has the index of each label's time, by that of the label.
	labelTimes map[int]int
}

func newLayout(s *syncState, table *sqlv1.DescribeSyncResponse) *layout {
	byRole := func(role sqlv1.SyncRole) int {
		return slices.IndexFunc(s.Columns, func(c syncColumn) bool { return c.Role == role })
	}
	l := &layout{state: s, days: Days{Key: s.Key, Column: byRole(sqlv1.SyncRole_SYNC_ROLE_EVENT_TIME)},
		id: byRole(sqlv1.SyncRole_SYNC_ROLE_ROW_ID), incomplete: byRole(sqlv1.SyncRole_SYNC_ROLE_INCOMPLETE),
		labelTimes: map[int]int{}}
	l.labelledOwner = l.index(sqlvalue.LabelledOwnerColumn)
	named := []*sqlv1.Column{{Name: s.Key}} // a later column with the key's name gets a suffix
	for _, c := range s.Columns {
		named = append(named, &sqlv1.Column{Name: c.Name})
	}
	for i, name := range sqlvalue.UniqueNames(named)[1:] {
		l.columns = append(l.columns, s.Columns[i].encoder(name))
	}
	for i, c := range table.Columns {
		if c.TimeColumn != "" {
			l.labelTimes[i] = l.index(c.TimeColumn)
		}
	}
	return l
}

func (l *layout) index(name string) int {
	return slices.IndexFunc(l.state.Columns, func(c syncColumn) bool { return c.Name == name })
}

func (l *layout) fileOf(row *sqlv1.Row) (string, error) {
	day, err := l.days.DayOf(row)
	return l.days.fileOf(day), err
}

// sameDay counts a row without a valid time as one of another day.
func (l *layout) sameDay(a, b *sqlv1.Row) bool {
	first, _ := l.days.DayOf(a)
	second, _ := l.days.DayOf(b)
	return first == second
}

// statement also reads the retired columns of decisions, for those made between the last run and the edit.
func (l *layout) statement(table *sqlv1.DescribeSyncResponse) string {
	var selected []string
	for _, c := range l.state.Columns {
		switch {
		case !c.retired():
			selected = append(selected, `"`+c.Name+`"`)
		case c.Definition != 0 && table.ReplacedColumn != "":
			selected = append(selected, fmt.Sprintf(`"%s" ->> '$."%d"'`, table.ReplacedColumn, c.Definition))
		default:
			selected = append(selected, "NULL")
		}
	}
	return fmt.Sprintf(`SELECT %s FROM "sync:%s"`, strings.Join(selected, ", "), table.Table)
}
