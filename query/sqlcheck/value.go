package sqlcheck

import (
	"encoding/json"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/sqlc-dev/meyer/ast"

	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// class is the inferred type of an expression.
type class int

const (
	unknown class = iota
	null
	boolean
	integer
	float
	unixTime
	julianDay
	text
	twoDigits // text such as '07', from strftime
	clock     // text such as '09:30:00'
	date      // text such as '2024-03-01'
	dateTime  // text such as '2024-03-01 09:30:00'
)

// value is what is known of an expression. The zero value means nothing.
type value struct {
	class class
	// literal is the text of a short literal or parameter.
	literal  string
	constant bool
	// affinity is set for a column or a CAST, to whose type SQLite converts the other side of a comparison.
	affinity bool
	// total is set for a count or a sum.
	total bool
	// timestamp is set for the results of date_trunc and now.
	timestamp bool
	// decimal is set for an integer that was cast to NUMERIC or DECIMAL.
	decimal bool
	// fractional is set for a number that may not be whole.
	fractional bool
	// choices has the values of an enum column.
	choices []string
	// json is set for a JSON column, and label names the hidden column of a label with the same name.
	json  bool
	label string
	// mature is set for a column that has or is computed from a label, and names the one that marks its mature rows.
	mature string
	// array is set for a constant text that is a JSON array.
	array bool
	// local is set for the result of timezone.
	local bool
	// current is set for the date or time at which the statement runs.
	current bool
	// midnightIn is the zone in which date_trunc took the start of a day.
	midnightIn *time.Location
}

func (v value) isNumber() bool  { return v.class >= boolean && v.class <= julianDay }
func (v value) isInteger() bool { return v.class == boolean || v.class == integer }
func (v value) isText() bool    { return v.class >= text }
func (v value) isTime() bool    { return v.class == date || v.class == dateTime }

var number = regexp.MustCompile(`^\s*[-+]?(\d+\.?\d*|\.\d+)([eE][-+]?\d+)?\s*$`)

// isWord reports whether v is a constant text that is not a number.
func (v value) isWord() bool { return v.isText() && v.literal != "" && !number.MatchString(v.literal) }

// either describes an expression that yields any of several values.
func either(values ...value) value {
	out := value{class: null}
	for _, v := range values {
		switch {
		case v.class == null:
		case out.class == null:
			out = value{class: v.class, affinity: v.affinity, timestamp: v.timestamp, total: v.total,
				fractional: v.fractional}
		default:
			out.class = commonClass(out, v)
			out.affinity = out.affinity || v.affinity
			out.fractional = out.fractional || v.fractional
			out.timestamp = out.timestamp && v.timestamp
		}
	}
	return out
}

func commonClass(a, b value) class {
	if a.class == b.class || a.isNumber() && b.isNumber() || a.isTime() && b.isTime() {
		return max(a.class, b.class)
	}
	return unknown
}

var columnClasses = map[sqlv1.ColumnType]class{
	sqlv1.ColumnType_COLUMN_TYPE_BOOLEAN:   boolean,
	sqlv1.ColumnType_COLUMN_TYPE_INTEGER:   integer,
	sqlv1.ColumnType_COLUMN_TYPE_UNSIGNED:  integer,
	sqlv1.ColumnType_COLUMN_TYPE_REAL:      float,
	sqlv1.ColumnType_COLUMN_TYPE_TEXT:      text,
	sqlv1.ColumnType_COLUMN_TYPE_TIMESTAMP: dateTime,
}

var literalClasses = map[ast.LiteralKind]class{
	ast.LitNull: null, ast.LitInteger: integer, ast.LitFloat: float,
	ast.LitCurrentDate: date, ast.LitCurrentTime: clock, ast.LitCurrentTimestamp: dateTime,
}

func literalValue(l *ast.Literal) value {
	if l.Kind == ast.LitString {
		return textValue(l.Value)
	}
	v := value{class: literalClasses[l.Kind]}
	v.current = v.isTime()
	if v.isNumber() {
		return numberValue(v.class, l.Value)
	}
	return v
}

func numberValue(of class, literal string) value {
	n, _ := strconv.ParseFloat(literal, 64)
	return value{class: of, constant: true, literal: literal, fractional: n != math.Trunc(n)}
}

var startsWithDate = regexp.MustCompile(`^(\d{4}-\d\d-\d\d|\d{8}[Tt]\d)`)

func textValue(s string) value {
	const maxLiteralBytes = 128
	v := value{class: text, literal: s, constant: true}
	v.array = strings.HasPrefix(s, "[") && json.Valid([]byte(s))
	switch {
	case len(s) > maxLiteralBytes:
		v.literal = ""
	case !startsWithDate.MatchString(s):
	case len(s) == len(time.DateOnly):
		v.class = date
	default:
		v.class = dateTime
	}
	return v
}

// parameterValues returns the values by name or position. A bare ? is "?N", if no named parameter can shift its number.
func parameterValues(parameters []*sqlv1.Parameter) map[string]value {
	values, position := map[string]value{}, 0
	for _, p := range parameters {
		name := p.GetName()
		if name == "" {
			position++
			name = strconv.Itoa(position)
		}
		switch v := p.GetValue().GetKind().(type) {
		case *sqlv1.Value_Text:
			values[name] = textValue(v.Text)
		case *sqlv1.Value_Integer:
			values[name] = numberValue(integer, strconv.FormatInt(v.Integer, 10))
		case *sqlv1.Value_Real:
			values[name] = numberValue(float, strconv.FormatFloat(v.Real, 'g', -1, 64))
		}
	}
	if position == len(parameters) {
		for n := 1; n <= position; n++ {
			values["?"+strconv.Itoa(n)] = values[strconv.Itoa(n)]
		}
	}
	return values
}

// parameter returns an unknown value if the statement also has it as a constant, because it may then be a sentinel,
// as in :shop = 'all' OR shop_number = :shop.
func (c *checker) parameter(p *ast.BindParam) value {
	name := p.Raw[1:]
	if p.Kind == ast.ParamAnon {
		name = "?" + strconv.Itoa(p.Number)
	}
	v := c.parameters[name]
	if c.literals[v.literal] && !v.isTime() {
		return value{}
	}
	return v
}
