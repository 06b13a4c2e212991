package frozen

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
)

func encode(value any) []byte {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(value)
	if err != nil {
		panic(err)
	}
	return bytes.TrimSpace(text.Bytes())
}

// format returns JSON that has each value on one line if that is short.
func format(value any, indent string) string {
	compact := string(encode(value))
	if len(indent)+len(compact) <= 160 {
		return compact
	}
	inner := indent + " "
	var lines []string
	switch value := value.(type) {
	case object:
		for _, name := range slices.Sorted(maps.Keys(value)) {
			lines = append(lines, fmt.Sprintf("%s%s: %s", inner, encode(name), format(value[name], inner)))
		}
	case []any:
		for _, element := range value {
			lines = append(lines, inner+format(element, inner))
		}
	default:
		return compact
	}
	return compact[:1] + "\n" + strings.Join(lines, ",\n") + "\n" + indent + compact[len(compact)-1:]
}

// members has the paths of object members, without the indexes of lists.
type members map[string]bool

func (m members) add(path string, value any) {
	switch value := parsed(value).(type) {
	case object:
		for name, member := range value {
			m[path+"."+name] = true
			m.add(path+"."+name, member)
		}
	case []any:
		for _, element := range value {
			m.add(path, element)
		}
	}
}

// parsed returns the object in a text, such as a state in an SQL column, or else the value itself.
func parsed(value any) any {
	var inner object
	text, _ := value.(string)
	if strings.HasPrefix(text, "{") && json.Unmarshal([]byte(text), &inner) == nil {
		return inner
	}
	return value
}

// includes returns the first difference between two values. A null in want stands for an absent member. Only got may
// have further members, and none of m: the API omits default values, so their absence is an answer too.
func (m members) includes(path string, got, want any) error {
	got, want = parsed(got), parsed(want)
	gotObject, isObject := got.(object)
	gotList, _ := got.([]any)
	switch want := want.(type) {
	case object:
		if !isObject {
			break
		}
		for _, name := range slices.Sorted(maps.Keys(want)) {
			err := m.includes(path+"."+name, gotObject[name], want[name])
			if err != nil {
				return err
			}
		}
		for name, member := range gotObject {
			if _, wanted := want[name]; !wanted && m[path+"."+name] {
				return fmt.Errorf("%s.%s is %.500s, want none", path, name, encode(member))
			}
		}
		return nil
	case []any:
		if len(gotList) != len(want) {
			break
		}
		for i := range want {
			err := m.includes(path, gotList[i], want[i])
			if err != nil {
				return fmt.Errorf("element %d: %w", i, err)
			}
		}
		return nil
	default:
		if got == want {
			return nil
		}
	}
	return fmt.Errorf("%s is %.1500s, want %.1500s", path, encode(got), encode(want))
}

// omit removes the members with some names, at any depth.
func omit(value any, names []string) {
	switch value := value.(type) {
	case object:
		maps.DeleteFunc(value, func(name string, _ any) bool { return slices.Contains(names, name) })
		for _, member := range value {
			omit(member, names)
		}
	case []any:
		for _, element := range value {
			omit(element, names)
		}
	}
}

// at returns the value at a path such as cases.0.name, or nil.
func at(value any, path string) any {
	for name := range strings.SplitSeq(path, ".") {
		list, _ := value.([]any)
		fields, _ := value.(object)
		value = fields[name]
		if i, err := strconv.Atoi(name); err == nil && i < len(list) {
			value = list[i]
		}
	}
	return value
}

func TestIncludes(t *testing.T) {
	known := members{".fraud": true}
	for _, c := range []struct {
		got, want string
		included  bool
	}{
		{`{"a":1,"added":2}`, `{"a":1}`, true},
		{`{"a":1,"fraud":true}`, `{"a":1}`, false},
		{`{}`, `{"a":1}`, false},
		{`{"a":1}`, `{"a":null}`, false},
		{`{"a":[1,2]}`, `{"a":[1]}`, false},
		{`{"a":[{"b":1}]}`, `{"a":[{"b":2}]}`, false},
		{`{"a":{}}`, `{"a":1}`, false},
		{`{"a":"{\"b\":1,\"c\":2}"}`, `{"a":"{\"b\":1}"}`, true},
		{`{"a":"{\"b\":2}"}`, `{"a":"{\"b\":1}"}`, false},
	} {
		err := known.includes("", c.got, c.want)
		if (err == nil) != c.included {
			t.Errorf("%s includes %s: %v, want %v", c.got, c.want, err, c.included)
		}
	}
}
