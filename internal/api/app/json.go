package app

import (
	"encoding/json"
	"strconv"

	"github.com/granary-dev/granary/internal/kinds/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// object is a JSON object under construction. Unlike a map, it keeps the order of its members.
type object []byte

// with adds a member. Its name must need no escaping, as those in an app file do not.
func (o object) with(name string, value any) object {
	separator := `,"`
	if len(o) == 0 {
		separator = `{"`
	}
	return appendValue(append(append(append(o, separator...), name...), `":`...), value)
}

func (o object) close() []byte {
	if len(o) == 0 {
		return []byte("{}")
	}
	return append(o, '}')
}

func appendValue(out []byte, value any) []byte {
	switch v := value.(type) {
	case int64:
		return strconv.AppendInt(out, v, 10)
	case object:
		return append(out, v.close()...)
	case []object:
		out = append(out, '[')
		for i, element := range v {
			if i > 0 {
				out = append(out, ',')
			}
			out = append(out, element.close()...)
		}
		return append(out, ']')
	}
	text, err := json.Marshal(value)
	if err != nil { // JSON has no number for a sum that overflowed
		return append(out, "null"...)
	}
	return append(out, text...)
}

// withRow adds the features of a row, and the names of those that are not exact.
func (o object) withRow(names []string, row *appv1.FeatureRow) object {
	features := make(object, 0, 32*len(names))
	for i, name := range names {
		features = features.with(name, plan.FromProto(row.Values[i]))
	}
	return o.with("features", features).
		withNames("approximate", names, row.Approximate).withNames("incomplete", names, row.Incomplete)
}

func (o object) withNames(member string, names []string, indexes []uint32) object {
	if len(indexes) == 0 {
		return o
	}
	list := make([]string, len(indexes))
	for n, i := range indexes {
		list[n] = names[i]
	}
	return o.with(member, list)
}
