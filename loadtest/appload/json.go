package appload

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// member is a member of an event's JSON: an object with children, or else the value of a field.
type member struct {
	name string
	// prefix is the JSON before its value.
	prefix   string
	field    int
	children []*member
}

// addMembers puts each field at its first path. An index becomes the name of a member, which reads the same.
func (t *eventType) addMembers() error {
	for i, f := range t.Fields {
		if f.Value != "" {
			t.rereads = true
			continue
		}
		path := spec.Paths(f)[0]
		for _, other := range t.Fields {
			for _, read := range spec.Paths(other) {
				n := min(len(path), len(read))
				if other == f || !slices.Equal(path[:n], read[:n]) {
					continue
				}
				if len(path) != len(read) || f.Type != other.Type || f.Type == appv1.Type_TYPE_LIST {
					return fmt.Errorf("cannot generate %s events, because the fields %s and %s read the same member "+
						"differently; replay a file with --from", t.Name, f.Name, other.Name)
				}
				t.rereads = true
			}
		}
		t.members = addMember(t.members, path, i)
	}
	return nil
}

func addMember(members []*member, path []string, field int) []*member {
	if len(path) == 0 {
		return nil
	}
	i := slices.IndexFunc(members, func(m *member) bool { return m.name == path[0] })
	if i < 0 {
		i = len(members)
		name, _ := json.Marshal(path[0]) // a string cannot fail
		members = append(members, &member{name: path[0], prefix: string(name) + ":", field: field})
	}
	members[i].children = addMember(members[i].children, path[1:], field)
	return members
}

func (e *Event) json() string {
	if e.text != "" {
		return e.text
	}
	return string(e.appendObject(make([]byte, 0, 32*len(e.row)+2), e.kind.members))
}

func (e *Event) appendObject(b []byte, members []*member) []byte {
	b = append(b, '{')
	start := len(b)
	for _, m := range members {
		value := e.row[m.field]
		if m.children == nil && value == nil {
			continue
		} else if len(b) > start {
			b = append(b, ',')
		}
		b = append(b, m.prefix...)
		if m.children != nil {
			b = e.appendObject(b, m.children)
		} else if members := e.kind.Fields[m.field].Members; members != nil {
			b = appendObjects(b, members, value.([]any))
		} else if n, ok := value.(int64); ok {
			b = strconv.AppendInt(b, n, 10)
		} else {
			text, _ := json.Marshal(value) // the values are finite
			b = append(b, text...)
		}
	}
	return append(b, '}')
}

// appendObjects puts the members of each element at their paths.
func appendObjects(b []byte, members []*appv1.Field, list []any) []byte {
	element := &Event{kind: &eventType{EventSpec: &appv1.EventSpec{Fields: members}}, row: make([]any, len(members))}
	for i, m := range members {
		element.kind.members = addMember(element.kind.members, spec.Paths(m)[0], i)
	}
	b = append(b, '[')
	for n, object := range list {
		for i, m := range members {
			element.row[i] = object.(map[string]any)[m.Name]
		}
		if n > 0 {
			b = append(b, ',')
		}
		b = element.appendObject(b, element.kind.members)
	}
	return append(b, ']')
}
