package plan

import (
	"encoding/json"
	"reflect"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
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

// EqualFields reports whether two checked events have the same values in the fields that are read, except for the
// event time.
func (e *Event) EqualFields(a, b string) bool {
	rowOfA, rowOfB := e.Read(a), e.Read(b)
	for i := range e.Fields {
		if e.IsRead(i) && i != e.time && !reflect.DeepEqual(rowOfA[i], rowOfB[i]) {
			return false
		}
	}
	return true
}

// undeclared returns what the fields do not read, in the form of [normalize].
func (e *Event) undeclared(text string) (any, error) {
	var object any
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	err := decoder.Decode(&object)
	return normalize(e.removeFields(object)), err
}

func (e *Event) removeFields(object any) any {
	for _, tree := range e.members {
		object = e.remove(tree, object)
	}
	return object
}

// removeElement leaves of a list's element only its undeclared members.
func (e *Event) removeElement(f *appv1.Field, element any) any {
	switch {
	case f.Type != appv1.Type_TYPE_LIST:
		return element
	case len(f.Members) == 0:
		return nil
	}
	return e.objects[f.Name].removeFields(element)
}

// remove replaces the scalars at the ends of the paths by nil.
func (e *Event) remove(m *member, value any) any {
	switch v := value.(type) {
	case map[string]any:
		for name, child := range m.children {
			v[name] = e.remove(child, v[name])
		}
	case []any:
		for i := range v {
			if child := m.children[strconv.Itoa(i)]; child != nil {
				v[i] = e.remove(child, v[i])
			}
			for _, field := range m.fields {
				v[i] = e.removeElement(e.Fields[field], v[i])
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
		return scalarText(new(gjson.Parse(string(v))))
	case bool:
		return strconv.FormatBool(v)
	case string:
		if v == "" {
			return nil
		}
	}
	return value
}
