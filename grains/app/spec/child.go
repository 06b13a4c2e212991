package spec

import (
	"slices"

	"go.yaml.in/yaml/v3"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// A child is an event that the cluster makes from another, its parent.

// childOptions returns the keys of a child, or nil for an event that is sent.
func (p *parser) childOptions(n *yaml.Node) map[string]*yaml.Node {
	for _, option := range p.pairs(n, "an event", MaxFields) {
		if slices.Contains(requiredTimerKeys, option.key.Value) {
			return p.timerOptions(n)
		}
		if option.key.Value == "each" {
			return p.options(n, "a line", "each", "fields", "owner")
		}
	}
	return nil
}

// resolveChildren takes the keys of each event. A file may declare a child before its parent.
func (p *parser) resolveChildren(options []map[string]*yaml.Node) {
	for i := range options {
		p.resolveChild(options, i, nil)
	}
}

// resolveChild gives an event its fields, unless it has them. waiting has the children that need this one.
func (p *parser) resolveChild(options []map[string]*yaml.Node, index int, waiting []int) {
	event, o := p.spec.Events[index], options[index]
	if len(p.problems) > 0 || len(event.Fields) > 0 {
		return
	}
	n := o["after"]
	event.Parent = p.text(n, "after")
	resolve := p.timer
	if n == nil {
		n, resolve = o["each"], p.line
		event.Parent, event.Each = p.each(n)
	}
	if len(p.problems) > 0 {
		return
	}
	if slices.Contains(waiting, index) {
		p.fail(n, "%s would cause itself; begin the chain with an event that is sent", event.Name)
		return
	}
	parent := lookup(&p.reader, n, "event", event.Parent, p.spec.Events)
	if parent != nil {
		p.resolveChild(options, Index(p.spec.Events, parent.Name), append(waiting, index))
	}
	if len(p.problems) == 0 {
		resolve(event, parent, o)
	}
}

// plainFields returns fields that are read from members of their own names, and are never required.
func plainFields(fields []*appv1.Field) (plain []*appv1.Field) {
	for _, f := range fields {
		plain = append(plain, &appv1.Field{Name: f.Name, Type: f.Type, Element: f.Element, Members: plainFields(f.Members)})
	}
	return plain
}
