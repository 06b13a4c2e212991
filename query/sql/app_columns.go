package sql

import (
	"slices"
	"strconv"

	"github.com/ncruces/go-sqlite3"

	"github.com/granary-dev/granary/cluster/history/columns"
	"github.com/granary-dev/granary/grains/app/wire"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// fieldOf returns the index of the event's field that a column has, or -1.
func (s storedEvents) fieldOf(c *column) int {
	if field := c.slot - s.firstField; c.get == nil && 0 <= field && field < len(s.event.Fields) {
		return field
	}
	return -1
}

// columns returns what a read needs of each event's JSON, and the equalities by which columnar copies can filter.
func (s storedEvents) columns(r *read) *scanv1.Columns {
	selected := &scanv1.Columns{}
	var fields []int
	for _, i := range r.columns {
		c := &r.table.columns[i]
		if field := s.fieldOf(c); field >= 0 {
			fields = append(fields, field)
		} else if slices.Contains(c.fields, wire.EventJSON) {
			selected.WholeJson = true
		}
	}
	selected.Paths = columns.Paths(s.event.PathsOf(fields))
	for _, e := range r.equalities {
		field := s.fieldOf(&r.table.columns[e.column])
		if field < 0 || !s.event.IsRead(field) {
			continue
		}
		equality := &scanv1.Equality{Paths: columns.Paths(s.event.PathsOf([]int{field})), Text: e.bytes,
			Integer: e.class == sqlite3.INTEGER}
		if equality.Integer {
			equality.Text = strconv.AppendInt(nil, e.integer, 10)
		}
		selected.Equalities = append(selected.Equalities, equality)
	}
	return selected
}
