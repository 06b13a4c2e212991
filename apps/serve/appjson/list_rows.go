package appjson

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/excerpt"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// ListRow returns the key of a row beside its values.
func ListRow(row *appv1.ListRow) Object {
	o := Object{}.With(spec.ListKey, row.Key)
	for name, value := range gjson.Parse(row.Json).ForEach {
		o = o.With(name.Str, json.RawMessage(value.Raw))
	}
	return o
}

// ParseListRow reads valid JSON: a key, or the object of [ListRow].
func ParseListRow(row gjson.Result) (*appv1.ListRow, error) {
	key := row
	var members []string
	if row.IsObject() {
		for name, value := range row.ForEach {
			if name.Str == spec.ListKey {
				key = value
			} else {
				members = append(members, name.Raw+":"+value.Raw)
			}
		}
	}
	text, _ := plan.Convert(key, appv1.Type_TYPE_STRING)
	if text == nil {
		return nil, fmt.Errorf(`a row is a key or an object with a "key"; got %q`, excerpt.Of(row.Raw))
	}
	return &appv1.ListRow{Key: text.(string), Json: "{" + strings.Join(members, ",") + "}"}, nil
}

// ListRows is an array of what [ParseListRow] reads.
type ListRows []*appv1.ListRow

// UnmarshalJSON implements [json.Unmarshaler].
func (rows *ListRows) UnmarshalJSON(data []byte) error {
	array := gjson.ParseBytes(data)
	if !array.IsArray() {
		return errors.New("the rows must be an array")
	}
	for _, element := range array.ForEach {
		row, err := ParseListRow(element)
		if err != nil {
			return err
		}
		*rows = append(*rows, row)
	}
	return nil
}

// LookupValues returns the values of the row that a lookup found.
func LookupValues(l *appv1.ListLookup) Object {
	values := Object{}
	for i, name := range l.Columns {
		values = values.With(name, plan.FromProto(l.Values[i]))
	}
	return values
}

func (o Object) withLookups(lookups []*appv1.ListLookup) Object {
	if len(lookups) == 0 {
		return o
	}
	objects := make([]Object, len(lookups))
	for i, l := range lookups {
		var entry any
		if l.Entry != "" {
			entry = l.Entry
		}
		objects[i] = Object{}.With("list", l.List).With("key", l.Key).With("entry", entry).With("values", LookupValues(l))
	}
	return o.With("lookups", objects)
}
