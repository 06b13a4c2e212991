package spec

import (
	"fmt"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/compute/rule"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// trial runs the expressions of an event on values of which only some are known.
type trial struct {
	variables []rule.Variable
	derived   []expression
	// values has one for each variable, and then for the models, the lists and the points.
	values []any
}

func (p *parser) newTrial(event string) *trial {
	variables := p.variables[event]
	size := len(variables) + MaxModels + len(p.spec.Lists) + 1
	return &trial{variables, p.derived[event], slices.Repeat([]any{rule.Unknown{}}, size)}
}

// derive computes the derived values. It returns the first that exceeds a limit, or nil.
func (t *trial) derive() (first *expression) {
	budget := rule.NewBudget(nil)
	for i, e := range t.derived {
		value, exceeded := e.EvaluateChecked(t.values, &budget)
		t.values[len(t.variables)-len(t.derived)+i] = value
		if exceeded && value == nil && first == nil {
			first = &t.derived[i]
		}
	}
	return first
}

// checkShortTexts finds derived texts that grow with each step, as when each joins the previous one to itself.
func (p *parser) checkShortTexts(event *appv1.EventSpec) {
	t := p.newTrial(event.Name)
	for i, v := range t.variables[:len(t.variables)-len(t.derived)] {
		if v.Type.IsExactType(celTypes[typeString]) {
			t.values[i] = "x"
		}
	}
	e := t.derive()
	if e != nil {
		p.fail(e.node, "the value exceeds the limits of expressions even if each text has one character; build smaller "+
			"values")
	}
}

// checkNewKeys finds the stopping rules that fail on the first event of every key, which is where fraud often starts.
func (p *parser) checkNewKeys(d *appv1.DecideSpec, conditions []expression) {
	event := Find(p.spec.Events, d.Name)
	for _, role := range allRoles(p.spec) {
		entity := EntityOf(p.spec, role.Name)
		if len(conditions) == 0 || Index(Roles(event, entity), role.Name) < 0 {
			continue
		}
		t := p.newKeyTrial(event.Name, role.Name)
		for i, c := range conditions {
			if cause := t.causeOfNull(c); cause != "" && Stops(d, d.Rules[i].Then) {
				p.warn(c.node, "the rule fails for every new %s, because %s, and add a rule for new keys if they need one",
					role.Name, cause)
			}
		}
	}
}

// checkNewVisitors finds the terms of a ranking's where that drop every item while a key of the request has no events.
func (p *parser) checkNewVisitors(r *appv1.RankSpec, where *yaml.Node) {
	if len(p.problems) > 0 {
		return
	}
	shown := ShownEvent(r.Name)
	variables := slices.Concat(p.variables[shown], RankVariables(p.spec, shown))
	var terms []*rule.Expression
	for _, text := range rule.Conjuncts(r.Where) {
		term, fault := rule.NewExpression(text, variables)
		if fault == nil {
			terms = append(terms, term)
		}
	}
	for _, entity := range p.spec.Entities {
		for _, role := range Roles(Find(p.spec.Events, r.Name), entity) {
			// A key that only the catalogue describes, such as the page's item, is expected to be known.
			if entity == EntityOf(p.spec, r.Each) {
				continue
			}
			if name := p.newKeyTrial(shown, role.Name).unguardedNull(terms); name != "" {
				p.fail(where, "the list would be empty for every new %s, because %s is null; write (!has(%[2]s) || ...), "+
					"or has(%[2]s) && ... if you want that", role.Name, name)
			}
		}
	}
}

// unguardedNull names a null variable on which a term of a conjunction fails, unless another term is false anyway.
func (t *trial) unguardedNull(terms []*rule.Expression) (name string) {
	for _, term := range terms {
		null := slices.IndexFunc(term.Uses, func(i int) bool { return t.values[i] == nil })
		value := term.Evaluate(t.values)
		if value == false {
			return ""
		} else if value == nil && null >= 0 {
			name = t.variables[term.Uses[null]].Name
		}
	}
	return name
}

// newKeyTrial returns a trial in which the key of a role has had no events.
func (p *parser) newKeyTrial(event, role string) *trial {
	t, entity := p.newTrial(event), EntityOf(p.spec, role)
	first := slices.IndexFunc(t.variables, func(v rule.Variable) bool {
		return v.Name == role+"."+entity.Features[0].Name
	})
	for i, f := range entity.Features {
		t.values[first+i] = valueOfNothing(f)
	}
	t.derive()
	return t
}

func valueOfNothing(f *appv1.Feature) any {
	value, _ := aggregate.Evaluate(&pb.Entity{}, &pb.Query{Aggregate: f.Aggregate, Window: f.WindowMicros, Q: f.Q, N: f.N,
		Input: InputType(f), Labels: f.Label != "", ZeroIfEmpty: f.Aggregate == appv1.Aggregate_AGGREGATE_SUM}, 0)
	return value
}

// causeOfNull names the variable for which a condition is null, with a guard. It returns "" if it need not be null.
func (t *trial) causeOfNull(c expression) string {
	if c.Evaluate(t.values) != nil {
		return ""
	}
	values := slices.Clone(t.values)
	hasValue := func(i int) bool { return t.values[i] != nil }
	nulls := slices.DeleteFunc(slices.Clone(c.Uses), hasValue)
	for _, i := range append(nulls, c.Uses...) {
		values[i] = rule.Unknown{}
		switch {
		case c.Evaluate(values) == nil:
		case t.values[i] == nil:
			return fmt.Sprintf("%s is null; guard it with has(%[1]s) && ...", t.variables[i].Name)
		default:
			return fmt.Sprintf("%s is %v; guard it with %[1]s != %#[2]v && ...", t.variables[i].Name, t.values[i])
		}
	}
	return ""
}
