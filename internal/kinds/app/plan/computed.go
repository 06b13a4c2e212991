package plan

import (
	"strings"
	"time"

	"github.com/granary-dev/granary/internal/kinds/app/spec"
	"github.com/granary-dev/granary/internal/kinds/rule"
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

// compute fills the computed fields of a row. One that exceeds a limit stays absent, and is reported.
func (e *Event) compute(row Row) (fault *FieldError) {
	budget := rule.NewBudget(row)
	for _, c := range e.computed {
		f := e.Fields[c.index]
		value, exceeded := c.value.EvaluateChecked(row, &budget)
		if !exceeded {
			row[c.index] = e.asField(value, f.Type)
		} else if fault == nil {
			fault = fieldError(f.Name, "overflows or exceeds the limits of expressions for this event; send smaller "+
				"values, or simplify its value")
		}
	}
	return fault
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
