// Package appjson writes features and decisions as plain JSON, for the HTTP routes and the CLI.
package appjson

import (
	"encoding/json"
	"math"
	"strconv"

	"github.com/granary-dev/granary/internal/kinds/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Object is a JSON object under construction. Unlike a map, it keeps the order of its members. Nil is null.
type Object []byte

// With adds a member. Its name must need no escaping, as those in an app file do not.
func (o Object) With(name string, value any) Object {
	separator := `,"`
	if len(o) == 0 {
		separator = `{"`
	}
	return appendValue(append(append(append(o, separator...), name...), `":`...), value)
}

// Close returns the text of the object.
func (o Object) Close() []byte {
	if len(o) == 0 {
		return []byte("{}")
	}
	return append(o, '}')
}

// MarshalJSON implements [json.Marshaler].
func (o Object) MarshalJSON() ([]byte, error) { return appendValue(nil, o), nil }

func appendValue(out []byte, value any) []byte {
	switch v := value.(type) {
	case int64:
		return strconv.AppendInt(out, v, 10)
	case float64:
		// Clients take plain digits for an exact integer, such as a bigint.
		if math.Abs(v) >= 1<<53 && !math.IsInf(v, 0) {
			return strconv.AppendFloat(out, v, 'e', -1, 64)
		}
	case Object:
		if v == nil {
			return append(out, "null"...)
		}
		return append(out, v.Close()...)
	case []Object:
		return appendList(out, v)
	case []any:
		return appendList(out, v)
	}
	text, err := json.Marshal(value)
	if err != nil { // JSON has no number for a sum that overflowed
		return append(out, "null"...)
	}
	return append(out, text...)
}

func appendList[T any](out []byte, list []T) []byte {
	out = append(out, '[')
	for i, element := range list {
		if i > 0 {
			out = append(out, ',')
		}
		out = appendValue(out, element)
	}
	return append(out, ']')
}

// WithRow adds the features of a row, and the names of those that are not exact.
func (o Object) WithRow(names []string, row *appv1.FeatureRow) Object {
	features := make(Object, 0, 32*len(names))
	for i, name := range names {
		features = features.With(name, plan.FromProto(row.Values[i]))
	}
	return o.With("features", features).
		withNames("approximate", names, row.GetApproximate()).withNames("incomplete", names, row.GetIncomplete()).
		withNames("cut", names, row.GetCut())
}

func (o Object) withNames(member string, names []string, indexes []uint32) Object {
	if len(indexes) == 0 {
		return o
	}
	list := make([]string, len(indexes))
	for n, i := range indexes {
		list[n] = names[i]
	}
	return o.With(member, list)
}
