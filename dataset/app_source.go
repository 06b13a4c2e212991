package dataset

import (
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/excerpt"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// appSource is a column whose values go to one path of a field.
type appSource struct {
	field  *appField
	column *tabular.Column
	path   []string
	// live means that the column is a JSON member at that path, which the reader of live events converts.
	live   bool
	warned bool
}

// read returns the JSON value to send, and the value as the rules for files convert it. A missing one is "".
func (s *appSource) read(r *tabular.Row, warn func(string)) (sent, converted string) {
	converted = s.field.json(r, s.column)
	if seconds := r.Seconds(s.column); seconds != "" && converted != "" && s.field.Type == appv1.Type_TYPE_STRING {
		return tabular.JSONString(seconds), converted
	}
	if !s.live || r.DeclaredMissing(s.column) || s.field.Type == appv1.Type_TYPE_LIST {
		return converted, converted
	}
	raw := r.JSON(s.column)
	member := gjson.Parse(raw)
	value, accepted := plan.Convert(member, s.field.Type)
	isDate := s.field.Type == appv1.Type_TYPE_TIME && plan.IsDateNumber(member, s.field.isTime)
	switch {
	case !accepted || isDate || !utf8.ValidString(raw):
		if r.Err == nil {
			s.warn(r, warn, "is imported, but a live event with it would be refused; send "+plan.Wanted(s.field.Type))
		}
		return converted, converted
	case r.Err != nil && (s.field.isID || s.field.Type == appv1.Type_TYPE_STRING) && r.IsRounded(s.column):
	case r.Err != nil:
		r.Err = nil
		return raw, raw
	case s.field.Type != appv1.Type_TYPE_STRING && value != nil && differs(value, converted):
		s.warn(r, warn, fmt.Sprintf("is read as %s, as in a live event, but the rest of the file suggests %s; "+
			"for that, pass --map %s", valueJSON(value), converted, tabular.Quote(s.field.Name+"="+s.column.Name)))
	}
	return raw, converted
}

// differs ignores whether a time was rounded or truncated to the microsecond.
func differs(value any, converted string) bool {
	if at, ok := value.(time.Time); ok {
		return at.Sub(gjson.Parse(converted).Time()).Abs() > time.Microsecond
	}
	return valueJSON(value) != converted
}

// warn reports only the first value of a column.
func (s *appSource) warn(r *tabular.Row, warn func(string), problem string) {
	if !s.warned {
		s.warned = true
		warn(fmt.Sprintf("line %d, member %s: %s %s", r.Line, excerpt.Of(s.column.Name), excerpt.Of(r.JSON(s.column)),
			problem))
	}
}
