package plan

import (
	"fmt"
	"slices"
	"sync"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/compute/rule"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Column describes one value of a [Row].
type Column struct {
	// Name is as in expressions.
	Name string
	Type appv1.Type
	List bool
	// ID is a hash of its definition, so it stays the same through versions and under another name.
	ID uint32
	// sampled columns are kept in the examples of trainers.
	sampled bool
	// twin is the index of the previous column with the same id, or -1.
	twin int
	// feature is its index among the event's featureNames, if it has one.
	feature int
}

// GetName returns the name, for [spec.Find].
func (c Column) GetName() string { return c.Name }

// ColumnByID returns the index of a column, or -1.
func (e *Event) ColumnByID(id uint32) int {
	if i, ok := e.byID[id]; ok {
		return i
	}
	return -1
}

// identifyColumns also samples the numbers that no model takes yet, as far as there is room. A model that a later
// version adds can then learn from the earlier decisions.
func (e *Event) identifyColumns(s *appv1.Spec, features []feature) *rule.Fault {
	hashes, needed := hashColumns(s, e.EventSpec, features), spec.LearntInputs(s.Models, e.Name)
	room := spec.MaxLearntInputs - len(needed)
	e.byID = make(map[uint32]int, len(e.Columns))
	for i := range e.Columns {
		c := &e.Columns[i]
		c.ID, c.sampled = uint32(hashes[c.Name]), slices.Contains(needed, c.Name)
		if c.twin = e.ColumnByID(c.ID); c.twin >= 0 && hashes[e.Columns[c.twin].Name] != hashes[c.Name] {
			return &rule.Fault{Line: 1, Column: 1, Message: fmt.Sprintf("the definitions of %s and %s happen to have the "+
				"same hash; change one slightly", e.Columns[c.twin].Name, c.Name)}
		}
		if !e.IsRead(i) {
			c.feature = len(e.featureNames)
			e.featureNames = append(e.featureNames, c.Name)
		}
		numeric := !c.List && c.Type != appv1.Type_TYPE_STRING && c.Type != appv1.Type_TYPE_TIME
		if e.byID[c.ID] = i; !c.sampled && numeric && room > 0 {
			c.sampled, room = true, room-1
		}
	}
	return nil
}

// DeriveWith computes the derived values of a row of all columns. Each is as precise as its worst input. It also
// sets the precision of the computed fields. The kept columns stay as they are.
func (e *Event) DeriveWith(row Row, precisions []aggregate.Precision, lists *Lists, kept ...int) {
	e.markCut(row, precisions)
	if len(e.derived) == 0 {
		return
	}
	tables := lists.Values(e.file)
	buffer := rows.Get().(*Row)
	defer rows.Put(buffer)
	values := usable(buffer, row, precisions, len(tables))
	budget := rule.NewBudget(row[:len(e.Fields)])
	for n, expression := range e.derived {
		i := len(row) - len(e.derived) + n
		if slices.Contains(kept, i) {
			values[i] = UsableValue(row[i], precisions[i])
			continue
		}
		value, exceeded := expression.EvaluateChecked(append(values[:i], tables...), &budget)
		precision := aggregate.Exact
		if budget.BadKey {
			precision = aggregate.Incomplete
		}
		for _, input := range expression.Uses {
			switch {
			case input >= i && tables[input-i] == nil:
				precision = max(precision, aggregate.Incomplete)
			case input >= i:
			case value == nil || precisions[input] != aggregate.Cut: // a result never depends on what was cut
				precision = max(precision, precisions[input])
			}
		}
		if exceeded && value == nil {
			precision = aggregate.Cut
		} else if exceeded {
			precision = max(precision, aggregate.Approximate)
		}
		row[i], precisions[i] = value, precision
		values[i] = UsableValue(value, precision)
	}
}

// rows has the buffers of [usable].
var rows = sync.Pool{New: func() any { return new(Row) }}

// usable returns a row as expressions see it, with room for more values.
func usable(buffer *Row, row Row, precisions []aggregate.Precision, room int) Row {
	*buffer = slices.Grow(*buffer, len(row)+room)
	values := (*buffer)[:len(row)]
	for i, value := range row {
		values[i] = UsableValue(value, precisions[i])
	}
	return values
}

// UsableValue returns a value as expressions see it.
func UsableValue(value any, precision aggregate.Precision) any {
	if precision != aggregate.Cut {
		return value
	} else if value == nil {
		return rule.Unusable{}
	}
	return withPrefixes(value)
}

// withPrefixes marks each text that is long enough to have been cut.
func withPrefixes(value any) any {
	switch v := value.(type) {
	case string:
		if aggregate.MayBeCut(v) {
			return rule.Prefix(v)
		}
	case []any:
		list := make([]any, len(v))
		for i, element := range v {
			list[i] = withPrefixes(element)
		}
		return list
	}
	return value
}
