// Package sqlvalue interprets the values of SQL results by the types of their columns.
package sqlvalue

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// UniqueNames returns the names of columns, with a suffix on each repetition: key, key_2. Like SQL, it ignores case.
func UniqueNames(columns []*sqlv1.Column) []string {
	names, owners := make([]string, len(columns)), map[string]int{}
	claim := func(i int) bool {
		name := strings.ToLower(names[i])
		if _, taken := owners[name]; !taken {
			owners[name] = i
		}
		return owners[name] == i
	}
	for i, c := range columns { // first, so that no suffixed name displaces a given one
		names[i] = cmp.Or(c.GetName(), "column")
		claim(i)
	}
	for i, name := range names {
		for n := 2; !claim(i); n++ {
			names[i] = fmt.Sprintf("%s_%d", name, n)
		}
	}
	return names
}

// Unsigned returns the number in a value of an unsigned column, where text stands for 2^63 and above.
func Unsigned(v *sqlv1.Value) (uint64, bool) {
	if _, ok := v.GetKind().(*sqlv1.Value_Integer); ok {
		return uint64(v.GetInteger()), v.GetInteger() >= 0
	}
	n, err := strconv.ParseUint(v.GetText(), 10, 64)
	return n, err == nil && n >= 1<<63
}

// Timestamp returns the time in a value of a timestamp column.
func Timestamp(v *sqlv1.Value) (time.Time, bool) {
	for _, layout := range []string{time.DateTime, time.RFC3339, time.DateOnly} {
		if t, err := time.Parse(layout, v.GetText()); err == nil {
			return t.UTC(), true
		}
	}
	return time.Time{}, false
}

// Typed returns a value as its column's type, or as it is if it does not fit that type.
func Typed(c *sqlv1.Column, v *sqlv1.Value) any {
	switch k := v.GetKind().(type) {
	case *sqlv1.Value_Integer:
		if c.Type == sqlv1.ColumnType_COLUMN_TYPE_BOOLEAN && (k.Integer == 0 || k.Integer == 1) {
			return k.Integer == 1
		}
		return json.Number(strconv.FormatInt(k.Integer, 10))
	case *sqlv1.Value_Real:
		return realNumber(k.Real)
	case *sqlv1.Value_Blob:
		return append([]byte{}, k.Blob...) // nil would be null in JSON
	case *sqlv1.Value_Text:
		if c.Type == sqlv1.ColumnType_COLUMN_TYPE_UNSIGNED {
			if n, ok := Unsigned(v); ok {
				return json.Number(strconv.FormatUint(n, 10))
			}
		}
		return k.Text
	}
	return nil
}

// realNumber keeps a real number distinct from an integer. JSON has no infinity, so that becomes text.
func realNumber(f float64) any {
	if math.IsInf(f, 1) {
		return "Infinity"
	}
	if math.IsInf(f, -1) {
		return "-Infinity"
	}
	text, err := json.Marshal(f)
	if err != nil {
		return "NaN"
	}
	if !strings.ContainsAny(string(text), ".e") {
		text = append(text, ".0"...)
	}
	return json.Number(text)
}

// JSON is like [Typed], but nests JSON columns and formats timestamps as RFC 3339.
func JSON(c *sqlv1.Column, v *sqlv1.Value) any {
	switch c.Type {
	case sqlv1.ColumnType_COLUMN_TYPE_JSON:
		if text := json.RawMessage(v.GetText()); json.Valid(text) {
			return text
		}
	case sqlv1.ColumnType_COLUMN_TYPE_TIMESTAMP:
		if t, ok := Timestamp(v); ok {
			return t.Format(time.RFC3339Nano)
		}
	}
	return Typed(c, v)
}
