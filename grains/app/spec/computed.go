package spec

import (
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/grains/compute/rule"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// ReadFields returns the fields of an event that are not computed.
func ReadFields(event *appv1.EventSpec) []*appv1.Field {
	return slices.DeleteFunc(slices.Clone(event.Fields), func(f *appv1.Field) bool { return f.Value != "" })
}

// FieldsIn returns the fields that an expression may name, once for each mention.
func FieldsIn(expression string, event *appv1.EventSpec) (fields []*appv1.Field) {
	for _, name := range Words.FindAllString(expression, -1) {
		if field := Find(event.Fields, name); field != nil {
			fields = append(fields, field)
		}
	}
	return fields
}

// WithInputs returns an event's own declaration of each field, or nil, and then the fields that they are computed from.
func WithInputs(event *appv1.EventSpec, fields ...*appv1.Field) (all []*appv1.Field) {
	for _, f := range fields {
		all = append(all, Find(event.Fields, f.GetName()))
	}
	for i := 0; i < len(all); i++ {
		for _, input := range FieldsIn(all[i].GetValue(), event) {
			if !slices.Contains(all, input) {
				all = append(all, input)
			}
		}
	}
	return all
}

// computedFields takes the value of each field, or nil.
func (p *parser) computedFields(event *appv1.EventSpec, values []*yaml.Node) {
	if !slices.Contains(values, nil) {
		p.fail(values[0], "every field of %s is computed; declare the members that it reads", event.Name)
	}
	for i, n := range values {
		if n != nil {
			p.computedField(event, i, values)
		}
	}
}

func (p *parser) computedField(event *appv1.EventSpec, index int, values []*yaml.Node) {
	f, n := event.Fields[index], values[index]
	text := p.expression(n, "value")
	if text == "" {
		return
	}
	e, fault := p.review(n, FieldVariables(event))
	if fault != nil {
		if fault.Unknown != "" {
			fault.Message += " (a computed field uses only fields; features and lists belong under derive)"
		}
		p.add(p.locate(n, fault))
		return
	}
	f.Value = rule.Canonical(text, e.Divisions...)
	switch result := TypeOf(e.Expression); {
	case f.Name == event.Id || f.Name == event.Time:
		p.fail(n, "the id and the time of an event cannot be computed; read %s with from", f.Name)
	case result != f.Type && (result != typeInt || f.Type != typeDouble):
		p.fail(n, "the value has the type %s, but the field has %s; change one of them", e.Type, TypeName(f.Type))
	}
	for _, i := range e.Uses {
		switch input := event.Fields[i]; {
		case i >= index && values[i] != nil:
			p.fail(n, "%s is not computed yet; use only the computed fields above %s", input.Name, f.Name)
		case input.Name == event.Time && !input.Required: // keys are needed before the event has a time of arrival
			p.fail(n, "a computed field cannot use the time of arrival; declare %s: {type: time, required: true}",
				input.Name)
		}
	}
}
