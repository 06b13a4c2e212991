package spec

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/grains/compute/rule"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// maxPatternSize bounds the memory of an app's compiled regular expressions to about 20 MB.
const maxPatternSize = 500_000

// expression is a compiled expression with its place in the file.
type expression struct {
	*rule.Reviewed
	node *yaml.Node
}

// review compiles the text of a node for one type of event.
func (p *parser) review(n *yaml.Node, variables []rule.Variable) (*rule.Reviewed, *rule.Fault) {
	e, fault := rule.Review(n.Value, variables)
	if fault != nil {
		return nil, fault
	}
	p.spec.Extended = p.spec.Extended || e.Extended
	p.spec.Folds = p.spec.Folds || e.Folds
	p.patternSize += e.PatternSize
	if e.PatternSize > 0 && p.patternSize > maxPatternSize {
		return nil, &rule.Fault{Line: 1, Column: 1, Message: fmt.Sprintf("the patterns of the file expand to more than "+
			"%d instructions; remove some, or use smaller counts", maxPatternSize)}
	}
	for _, warning := range e.Warnings {
		p.warnings = append(p.warnings, p.locate(n, warning))
	}
	return e, nil
}

// OneLine removes the line breaks that the canonical form has in long expressions.
func OneLine(text string) string { return lineJoiner.Replace(text) }

var lineJoiner = strings.NewReplacer("&&\n", "&& ", "||\n", "|| ")

// condition returns a condition in canonical form, and compiled. After a problem, the latter may be nil.
func (p *parser) condition(n *yaml.Node, what string, variables []rule.Variable) (string, *rule.Reviewed) {
	text := p.expression(n, what)
	if text == "" {
		return "", nil
	}
	e, fault := p.review(n, variables)
	if fault != nil {
		p.add(p.locate(n, fault))
		return "", nil
	} else if !e.Type.IsExactType(cel.BoolType) {
		p.fail(n, "%s has the type %s; write a condition, such as a comparison", what, e.Type)
	}
	return rule.Canonical(text, e.Divisions...), e
}

// derive gives each value to the events that have all its names.
func (p *parser) derive(pairs []pair) {
	var taken []string
	for _, event := range p.declaredEvents() {
		p.variables[event.Name], taken = Variables(p.spec, event), append(taken, Names(event.Fields)...)
	}
	for _, d := range pairs {
		derived := &appv1.Derived{Name: p.name(d.key, "a derived value", plainName, taken)}
		text := p.expression(d.value, "the expression")
		if text == "" {
			return
		}
		var furthest *rule.Fault
		var divisions []rule.Division // a field may be an int in only some of the events
		for _, event := range p.declaredEvents() {
			e, fault := p.review(d.value, slices.Concat(p.variables[event.Name], ListVariables(p.spec)))
			if fault == nil && TypeOf(e.Expression) == 0 {
				fault = &rule.Fault{Line: 1, Column: 1, Message: fmt.Sprintf("the expression has the type %s; "+
					"convert it to string, int, double, bool or timestamp", e.Type)}
			}
			if fault == nil {
				derived.Events = append(derived.Events, event.Name)
				divisions = append(divisions, e.Divisions...)
				p.variables[event.Name] = append(p.variables[event.Name], rule.Variable{Name: derived.Name, Type: e.Type})
				p.derived[event.Name] = append(p.derived[event.Name], expression{e, d.value})
				p.tokens += rule.CountTokens(text) * min(1, len(derived.Events)-1) // each event compiles it again
			} else if fault.Unknown == "" {
				p.add(p.locate(d.value, fault))
				return
			} else if furthest == nil || cmp.Or(fault.Line-furthest.Line, fault.Column-furthest.Column) > 0 {
				furthest = fault
			}
		}
		if len(derived.Events) == 0 {
			p.add(p.locate(d.value, furthest))
			return
		}
		derived.Expression = rule.Canonical(text, divisions...)
		p.spec.Derived, taken = append(p.spec.Derived, derived), append(taken, derived.Name)
	}
	for _, event := range p.declaredEvents() {
		p.checkShortTexts(event)
	}
}
