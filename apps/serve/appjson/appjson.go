// Package appjson writes features and decisions as plain JSON, for the HTTP routes and the CLI.
package appjson

import (
	"encoding/json"
	"math"
	"slices"
	"strconv"

	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Object is a JSON object under construction. Unlike a map, it keeps the order of its members. Nil is null.
type Object []byte

// With adds a member. Its name must need no escaping, as those in an app file do not.
func (o Object) With(name string, value any) Object { return appendValue(o.member(name), value) }

// member starts a member, whose value must follow.
func (o Object) member(name string) []byte {
	switch {
	case len(o) == 0:
		o = append(o, '{')
	case o[len(o)-1] != '{':
		o = append(o, ',')
	}
	return append(append(append(o, '"'), name...), `":`...)
}

// open starts a nested object in place. It gets all members until the next Close.
func (o Object) open(name string) Object { return append(o.member(name), '{') }

func (o Object) withString(name, value string) Object { return appendString(o.member(name), value) }

// withProto spares numbers the allocation that an interface needs.
func (o Object) withProto(name string, value *appv1.Value) Object {
	switch v := value.GetKind().(type) {
	case *appv1.Value_IntValue:
		return strconv.AppendInt(o.member(name), v.IntValue, 10)
	case *appv1.Value_DoubleValue:
		return appendFloat(o.member(name), v.DoubleValue)
	}
	return o.With(name, plan.FromProto(value))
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
		return appendFloat(out, v)
	case string:
		return appendString(out, v)
	case nil:
		return append(out, "null"...)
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
	return appendMarshaled(out, value)
}

func appendFloat(out []byte, v float64) []byte {
	switch size := math.Abs(v); {
	case size == 0, size >= 1e-6 && size < 1<<53:
		return strconv.AppendFloat(out, v, 'f', -1, 64)
	case size >= 1<<53 && !math.IsInf(v, 0): // clients take plain digits for an exact integer, such as a bigint
		return strconv.AppendFloat(out, v, 'e', -1, 64)
	}
	return appendMarshaled(out, v)
}

func appendString(out []byte, s string) []byte {
	for _, c := range []byte(s) {
		if c < ' ' || c > '~' || c == '"' || c == '\\' || c == '<' || c == '>' || c == '&' {
			return appendMarshaled(out, s)
		}
	}
	return append(append(append(out, '"'), s...), '"')
}

func appendMarshaled(out []byte, value any) []byte {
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

// featureSize estimates the length of a feature's name and value.
const featureSize = 32

// WithRow adds the features of a row, and the names of those that are not exact.
func (o Object) WithRow(names []string, row *appv1.FeatureRow) Object {
	o = slices.Grow(o, featureSize*len(names)).open("features")
	for i, name := range names {
		o = o.withProto(name, row.Values[i])
	}
	o = o.Close()
	return o.withNames("approximate", names, row.GetApproximate()).withNames("incomplete", names, row.GetIncomplete()).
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
