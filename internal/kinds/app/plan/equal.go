package plan

import (
	"encoding/json"
	"reflect"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"
)

// Equal reports whether two checked events have the same values, whatever their order and spelling. Fields are compared
// as their type reads them. Other members are compared as text, because a file may not have told their types.
func (e *Event) Equal(a, b string) bool {
	if !reflect.DeepEqual(e.Read(a), e.Read(b)) {
		return false
	}
	restOfA, errA := e.undeclared(a)
	restOfB, errB := e.undeclared(b)
	return errA == nil && errB == nil && reflect.DeepEqual(restOfA, restOfB)
}

// undeclared returns what the fields do not read, in the form of [normalize].
func (e *Event) undeclared(text string) (any, error) {
	var object any
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	err := decoder.Decode(&object)
	for _, tree := range e.members {
		object = tree.remove(object)
	}
	return normalize(object), err
}

// remove replaces the scalars at the ends of the paths by nil.
func (m *member) remove(value any) any {
	switch v := value.(type) {
	case map[string]any:
		for name, child := range m.children {
			v[name] = child.remove(v[name])
		}
	case []any:
		for i := range v {
			if child := m.children[strconv.Itoa(i)]; child != nil {
				v[i] = child.remove(v[i])
			}
		}
	default:
		if m.fields != nil {
			return nil
		}
	}
	return value
}

// normalize turns scalars into text, and drops the members that are null or empty.
func normalize(value any) any {
	switch v := value.(type) {
	case map[string]any:
		for name, child := range v {
			v[name] = normalize(child)
			if v[name] == nil {
				delete(v, name)
			}
		}
		if len(v) == 0 {
			return nil
		}
	case []any:
		for i := range v {
			v[i] = normalize(v[i])
		}
	case json.Number:
		return scalarText(gjson.Parse(string(v)))
	case bool:
		return strconv.FormatBool(v)
	case string:
		if v == "" {
			return nil
		}
	}
	return value
}
