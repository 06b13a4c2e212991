package plan

import (
	"slices"
	"strings"
	"time"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/compute/rule"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

type computedField struct {
	index int
	value *rule.Expression
}

func (e *Event) compileComputed() *rule.Fault {
	for i, f := range e.Fields {
		if f.Value == "" {
			continue
		}
		value, fault := e.compile(f.Value, spec.FieldVariables(e.EventSpec))
		if fault != nil {
			return fault
		}
		e.computed = append(e.computed, computedField{i, value})
	}
	return nil
}

// IsRead reports whether a column is a field that the event's JSON has.
func (e *Event) IsRead(column int) bool {
	return column < len(e.Fields) && e.Fields[column].Value == ""
}

// compute fills the computed fields of a row. It returns those that exceed a limit or overflow, which stay absent.
func (e *Event) compute(row Row) (cut []int) {
	budget := rule.NewBudget(row)
	for _, c := range e.computed {
		value, exceeded := c.value.EvaluateChecked(row, &budget)
		if exceeded {
			value = rule.Unusable{} // a later field must not take it for absent
			cut = append(cut, c.index)
		}
		row[c.index] = e.asField(value, e.Fields[c.index].Type)
	}
	for _, i := range cut {
		row[i] = nil
	}
	return cut
}

// markCut tells the computed fields that have exceeded a limit from the absent ones. Only an event that another version
// has checked can have them.
func (e *Event) markCut(row Row, precisions []aggregate.Precision) {
	if !slices.ContainsFunc(e.computed, func(c computedField) bool { return row[c.index] == nil }) {
		return
	}
	fields := slices.Clone(row[:len(e.Fields)])
	for _, c := range e.computed { // they would add to the budget
		fields[c.index] = nil
	}
	for _, i := range e.compute(fields) {
		if row[i] == nil {
			precisions[i] = aggregate.Cut
		}
	}
}

// asField gives the result of an expression the form of a value that was read.
func (e *Event) asField(value any, to appv1.Type) any {
	switch v := value.(type) {
	case int64:
		if to == appv1.Type_TYPE_DOUBLE {
			return float64(v)
		}
	case time.Time:
		return v.UTC().Truncate(time.Microsecond)
	case string:
		if !e.trims {
			return v
		}
		value = strings.TrimSpace(v)
		if value == "" {
			return nil
		}
	}
	return value
}
