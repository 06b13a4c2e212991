package spec

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/internal/spelling"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Limits of a field's paths.
const (
	MaxPaths     = 4
	MaxPathDepth = 16
	MaxPathBytes = 1024
)

// MaxMembers applies to the objects of a list.
const MaxMembers = 64

var typeNames = []string{"string", "int", "double", "bool", "time"}

var typeSynonyms = map[string]string{
	"text": "string", "str": "string", "integer": "int", "long": "int", "int64": "int", "float": "double",
	"number": "double", "decimal": "double", "boolean": "bool", "timestamp": "time", "datetime": "time", "date": "time",
}

// fieldOptions exempt a field from what stopping rules imply.
type fieldOptions struct{ optional, signed bool }

// declareField reads NAME: TYPE, or NAME: {type: TYPE, ...} with some keys. It leaves the type and the value to the
// caller.
func (p *parser) declareField(def pair, earlier []*appv1.Field, keys ...string) (*appv1.Field, map[string]*yaml.Node) {
	f := &appv1.Field{Name: p.name(def.key, "a field", fieldName, Names(earlier))}
	if def.value.Kind != yaml.MappingNode {
		return f, map[string]*yaml.Node{"type": def.value}
	}
	before := len(p.problems)
	o := p.options(def.value, "a field", keys...)
	if o["type"] == nil && len(p.problems) == before {
		p.fail(def.key, "the field has no type; add one, such as type: string")
	}
	if o["from"] != nil && o["value"] != nil {
		p.fail(o["from"], "a field has either from or value; read the member into a field of its own")
	}
	f.Required = p.flag(o["required"], "required")
	p.fieldOptions[f] = fieldOptions{optional: o["required"] != nil && !f.Required, signed: p.flag(o["signed"], "signed")}
	for _, n := range p.list(o["from"], "from", MaxPaths) {
		f.From = append(f.From, p.path(n, f.From))
	}
	if slices.Equal(f.From, []string{f.Name}) {
		f.From = nil
	}
	return f, o
}

// typeOfField reads TYPE, [TYPE] or [{NAME: TYPE, ...}].
func (p *parser) typeOfField(f *appv1.Field, o map[string]*yaml.Node) {
	n := o["type"]
	if n == nil || n.Kind != yaml.SequenceNode {
		f.Type = p.fieldType(n)
		return
	}
	f.Type = typeList
	switch {
	case o["value"] != nil:
		p.fail(o["value"], "a computed field cannot be a list; compute one value, such as its size")
	case len(n.Content) != 1:
		p.fail(n, "a list has one type of element, as in [string] or [{sku: string, cents: int}]")
	case resolve(n.Content[0]).Kind != yaml.MappingNode:
		f.Element = p.fieldType(resolve(n.Content[0]))
	case len(resolve(n.Content[0]).Content) == 0:
		p.fail(n, "the objects have no members; add some, as in [{sku: string, cents: int}]")
	default:
		for _, def := range p.pairs(n.Content[0], "an object", MaxMembers) {
			member, o := p.declareField(def, f.Members, "type", "from", "required", "signed")
			member.Type = p.fieldType(o["type"])
			f.Members = append(f.Members, member)
		}
	}
}

// FieldType returns the type of a field as a file spells it, with the paths of its members.
func FieldType(f *appv1.Field) string {
	if f.Type != typeList {
		return TypeName(f.Type)
	}
	if len(f.Members) == 0 {
		return "[" + TypeName(f.Element) + "]"
	}
	var members []string
	for _, m := range f.Members {
		members = append(members, strings.Join(append([]string{m.Name + ": " + TypeName(m.Type)}, m.From...), " from "))
	}
	return "[{" + strings.Join(members, ", ") + "}]"
}

// fieldType reads a type that is no list.
func (p *parser) fieldType(n *yaml.Node) appv1.Type {
	if n == nil {
		return 0
	}
	if n.Kind == yaml.SequenceNode {
		p.fail(n, "only a field can be a list; use one of %s", strings.Join(typeNames, ", "))
		return 0
	}
	name := p.text(n, "a type")
	if synonym := typeSynonyms[strings.ToLower(name)]; synonym != "" {
		p.fail(n, "unknown type %q; did you mean %q?", name, synonym)
	} else if !slices.Contains(typeNames, name) {
		p.fail(n, "%s", spelling.Unknown("type", name, typeNames))
	}
	return appv1.Type(slices.Index(typeNames, name) + 1)
}

// path returns a path in canonical form.
func (p *parser) path(n *yaml.Node, earlier []string) string {
	if isNull(n) {
		p.fail(n, "the path has no value; give it one, or put a member named null in quotes")
		return ""
	}
	steps, err := splitPath(p.text(n, "a path"))
	if err != nil {
		p.fail(n, "%q is not a path such as card.number or items.0.sku: %v", excerpt.Of(n.Value), err)
	}
	path := JoinPath(steps)
	if err == nil && slices.Contains(earlier, path) {
		p.fail(n, "the path %q is listed twice; remove one", excerpt.Of(path))
	}
	return path
}

func splitPath(path string) (steps []string, _ error) {
	if len(path) > MaxPathBytes {
		return nil, fmt.Errorf("it has more than %d bytes", MaxPathBytes)
	}
	var step []byte
	escaped := false
	for _, c := range []byte(path) {
		switch {
		case escaped:
			step = append(step, c)
			escaped = false
		case c == '\\':
			escaped = true
		case c == '.':
			steps = append(steps, string(step))
			step = nil
		case c == '[':
			return nil, errors.New(`write an index after a dot, and a bracket in a name as \[`)
		default:
			step = append(step, c)
		}
	}
	steps = append(steps, string(step))
	switch {
	case escaped:
		return nil, errors.New("it ends in a backslash")
	case slices.Contains(steps, ""):
		return nil, errors.New("it has an empty name")
	case strings.HasPrefix(path, "$."):
		return nil, errors.New(`leave out the leading "$.", or write \$ for a member named $`)
	case len(steps) > MaxPathDepth:
		return nil, fmt.Errorf("it has more than %d levels", MaxPathDepth)
	}
	return steps, nil
}

var escapeStep = strings.NewReplacer(`\`, `\\`, ".", `\.`, "[", `\[`)

// JoinPath returns the path that leads through some members and indexes, as from takes it.
func JoinPath(steps []string) string {
	escaped := make([]string, len(steps))
	for i, step := range steps {
		escaped[i] = escapeStep.Replace(step)
	}
	path := strings.Join(escaped, ".")
	if strings.HasPrefix(path, "$.") { // it would be taken for a JSONPath
		return `\` + path
	}
	return path
}

// Paths returns the steps of each path from which a checked field is read, in order of preference. A computed field
// has none.
func Paths(f *appv1.Field) (paths [][]string) {
	if len(f.From) == 0 && f.Value == "" {
		return [][]string{{f.Name}}
	}
	for _, path := range f.From {
		steps, _ := splitPath(path) // the parser has checked it
		paths = append(paths, steps)
	}
	return paths
}
