package spec

import (
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/grains/compute/rule"
	"github.com/granary-dev/granary/internal/spelling"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Limits of named lists.
const (
	MaxLists       = 16
	MaxListColumns = 16
)

// ListKey names the key of a row beside its columns.
const ListKey = "key"

var listTypes = []string{"string", "cidr"}

func (p *parser) lists(n *yaml.Node) {
	for _, def := range p.pairs(n, "lists", MaxLists) {
		p.spec.Lists = append(p.spec.Lists, p.namedList(def))
	}
}

func (p *parser) namedList(def pair) *appv1.ListSpec {
	l := &appv1.ListSpec{Name: p.listName(def.key, "a list", append(Names(p.spec.Lists), BlockList, AllowList))}
	before := len(p.problems)
	o := p.options(def.value, "a list", "type", "ignore_case", "columns")
	switch name := p.text(o["type"], "a type"); {
	case len(p.problems) > before:
	case o["type"] == nil:
		p.fail(def.key, "the list has no type; add type: string, or type: cidr for address ranges")
	case !slices.Contains(listTypes, name):
		p.fail(o["type"], "%s", spelling.Unknown("type", name, listTypes))
	default:
		l.Cidr = name == "cidr"
	}
	l.IgnoreCase = p.flag(o["ignore_case"], "ignore_case")
	if l.IgnoreCase && l.Cidr {
		p.fail(o["ignore_case"], "ignore_case applies only to a list of type string; remove it")
	}
	for _, c := range p.pairs(o["columns"], "columns", MaxListColumns) {
		name := p.listName(c.key, "a column", append(Names(l.Columns), ListKey))
		l.Columns = append(l.Columns, &appv1.Field{Name: name, Type: p.fieldType(c.value)})
	}
	return l
}

// listName checks a name that follows a dot in expressions.
func (p *parser) listName(n *yaml.Node, what string, taken []string) string {
	if slices.Contains([]string{"in", "true", "false", "null"}, n.Value) {
		p.fail(n, "%q cannot name %s, because it is a keyword of expressions; choose another", n.Value, what)
	}
	return p.name(n, what, plainName, taken)
}

// ListVariables returns one variable for each named list.
func ListVariables(s *appv1.Spec) (variables []rule.Variable) {
	for _, l := range s.Lists {
		columns := FieldVariables(&appv1.EventSpec{Fields: l.Columns})
		variables = append(variables, rule.TableVariable("lists."+l.Name, columns))
	}
	return variables
}
