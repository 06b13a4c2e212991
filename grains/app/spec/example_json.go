package spec

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/internal/spelling"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Event returns the time and the JSON of the nth event that a step sends, counting from 1.
func (s *Step) Event(n int) (time.Time, string) {
	at := s.At.Add(time.Duration(n-1) * s.Every)
	return at, s.Numbered(strings.ReplaceAll(s.json, `"$now"`, encodeJSON(at)), n)
}

// Numbered replaces $n in a text, if the step has repeat.
func (s *Step) Numbered(text string, n int) string {
	if s.Repeat == 0 {
		return text
	}
	return strings.ReplaceAll(text, "$n", strconv.Itoa(n))
}

// payload reads an event. A node ignores a member that no field reads, but in a test that is most likely a typing
// error, with which the test could pass for the wrong reason. JSON in a text is therefore the way to send one.
func (p *exampleParser) payload(n *yaml.Node, event *appv1.EventSpec, otherMembers ...string) string {
	if n.Kind == yaml.ScalarNode {
		return p.text(n, "with")
	}
	read := slices.Clone(otherMembers)
	for _, f := range event.Fields {
		for _, path := range Paths(f) {
			if f.Value == "" && !slices.Contains(read, path[0]) {
				read = append(read, path[0])
			}
		}
	}
	for _, def := range p.pairs(n, "with", maxExampleItems) {
		name := def.key.Value
		switch f := Find(event.Fields, name); {
		case slices.Contains(read, name), len(p.problems) == maxProblems:
		case f == nil:
			p.fail(def.key, "%s (to send undeclared members, write the event as JSON in quotes)",
				spelling.Unknown("member of "+event.Name, name, read))
		case f.Value != "":
			p.fail(def.key, "%s is computed; send the fields that it is computed from", name)
		default:
			p.fail(def.key, "%s is read from %s; send it there", name, f.From[0])
		}
	}
	return p.json(n)
}

func (r *reader) json(n *yaml.Node) string { return encodeJSON(r.value(n, 0)) }

// value keeps the digits of a number. What only YAML takes for a number, such as 007, is a text.
func (r *reader) value(n *yaml.Node, depth int) any {
	switch {
	case isNull(n), depth > 0 && len(r.problems) > 0: // an alias within its own anchor would branch without end
		return nil
	case depth > 2*MaxPathDepth:
		r.fail(n, "the value has more than %d levels", 2*MaxPathDepth)
		return nil
	case n.Kind == yaml.MappingNode:
		object := map[string]any{}
		for _, def := range r.pairs(n, "an object", maxExampleItems) {
			object[r.text(def.key, "a name")] = r.value(def.value, depth+1)
		}
		return object
	case n.Kind == yaml.SequenceNode:
		list := []any{}
		for _, item := range n.Content {
			list = append(list, r.value(resolve(item), depth+1))
		}
		return list
	case n.Tag == "!!bool":
		return r.flag(n, "a bool")
	case (n.Tag == "!!int" || n.Tag == "!!float") && json.Valid([]byte(n.Value)):
		return json.RawMessage(n.Value)
	}
	return r.text(n, "a value")
}

func encodeJSON(value any) string {
	var b strings.Builder
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(value) // it fails for none of the callers' values
	return strings.TrimSpace(b.String())
}
