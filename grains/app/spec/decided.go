package spec

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/grains/compute/rule"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// MaxValueDepth bounds a chain of features of which each aggregates a value that depends on the next.
const MaxValueDepth = 4

// untypedFeature aggregates a derived value or a feature, whose type is known only once all entities have been read.
type untypedFeature struct {
	*appv1.Feature
	entity *appv1.EntitySpec
	at     *yaml.Node
}

// entriesOf returns those of a mapping, and none for another node. It reports no problem.
func entriesOf(n *yaml.Node) []pair { return new(reader).pairs(n, "", MaxDerived) }

func entryOf(n *yaml.Node, key string) *yaml.Node {
	for _, e := range entriesOf(n) {
		if e.key.Value == key {
			return e.value
		}
	}
	return nil
}

// namesValue looks ahead in the file for a derived value, a model, or the role in ROLE.FEATURE.
func (p *parser) namesValue(path string) bool {
	role, _, isFeature := strings.Cut(path, ".")
	if !isFeature {
		return entryOf(p.sections["derive"], path) != nil || entryOf(p.sections["models"], path) != nil
	}
	return slices.ContainsFunc(entriesOf(p.sections["entities"]), func(entity pair) bool {
		return entity.key.Value == role || entryOf(entryOf(entity.value, "roles"), role) != nil
	})
}

// valueInput makes a feature aggregate what decisions saw. It returns false after a problem.
func (p *parser) valueInput(f *appv1.Feature, n *yaml.Node, name string, event *appv1.EventSpec) bool {
	switch {
	case f.Aggregate == appv1.Aggregate_AGGREGATE_TOGETHER:
		p.fail(n, "together needs a field of %s, but %s is none", event.Name, name)
	case event.Replaces || IsRanked(p.spec, event.Name):
		p.fail(n, "the features of a ranking or of current records take only fields, but %s is none", name)
	default:
		f.Decided, f.Score = true, entryOf(p.sections["models"], name) != nil
		f.Field = &appv1.Field{Name: name, Type: typeDouble}
	}
	return f.Decided
}

// typeValues gives a type to each feature whose value can be computed without it. The others stay untyped.
func (p *parser) typeValues() {
	for depth := 0; depth < MaxValueDepth && len(p.untyped) > 0; depth++ {
		known := map[string][]rule.Variable{}
		for _, u := range p.untyped {
			if known[u.Event] == nil {
				known[u.Event] = p.typedVariables(Find(p.spec.Events, u.Event))
			}
		}
		var remaining []untypedFeature
		for _, u := range p.untyped {
			i := slices.IndexFunc(known[u.Event], func(v rule.Variable) bool { return v.Name == u.Field.Name })
			if i < 0 {
				remaining = append(remaining, u)
				continue
			}
			p.setValueType(u, typeOfVariable(known[u.Event][i]))
		}
		p.untyped = remaining
	}
}

// typedVariables returns the variables of an event that depend on no untyped feature.
func (p *parser) typedVariables(event *appv1.EventSpec) []rule.Variable {
	variables := slices.DeleteFunc(Variables(p.spec, event), func(v rule.Variable) bool {
		role, name, _ := strings.Cut(v.Name, ".")
		f := Find(EntityOf(p.spec, role).GetFeatures(), name)
		return slices.ContainsFunc(p.untyped, func(u untypedFeature) bool { return u.Feature == f })
	})
	tokens := 0
	for _, d := range entriesOf(p.sections["derive"]) {
		tokens += rule.CountTokens(d.value.Value)
		if tokens > maxTokens { // derive reports it
			break
		}
		e, fault := rule.Review(d.value.Value, slices.Concat(variables, ListVariables(p.spec)))
		if fault == nil && TypeOf(e.Expression) != 0 {
			variables = append(variables, rule.Variable{Name: d.key.Value, Type: e.Type})
		}
	}
	return variables
}

func typeOfVariable(v rule.Variable) appv1.Type {
	for t, c := range celTypes {
		if v.Type.IsExactType(c) {
			return t
		}
	}
	return typeList
}

func (p *parser) setValueType(u untypedFeature, t appv1.Type) {
	what := AggregateName(u.Aggregate)
	if p.checkType(u.at, u.Event+"."+u.Field.Name, t, what, signatures[what].inputs) {
		u.Field.Type = t
		setResultType(u.Feature, signatures[what])
		p.checkFeatureLimits(u.entity, u.Feature, u.at)
	}
}

// reportUntyped follows the derived values, whose own problems may be the cause.
func (p *parser) reportUntyped() {
	for _, u := range p.untyped {
		name := u.Field.Name
		if slices.ContainsFunc(p.variables[u.Event], func(v rule.Variable) bool { return v.Name == name }) {
			p.fail(u.at, "%s depends on this feature, or on a chain of over %d features of values; aggregate another value",
				name, MaxValueDepth)
		} else {
			p.fail(u.at, "%s events have no %s; check its spelling, and that they have the fields and keys that it needs",
				u.Event, name)
		}
	}
}

// checkScore takes the filter of a feature that aggregates a model's score.
func (p *parser) checkScore(filter decisionFilter) {
	switch m := Find(p.spec.Models, filter.score); {
	case !slices.Contains(m.Events, filter.event):
		p.fail(filter.feature, "the model %s does not score %s events", m.Name, filter.event)
	case m.Shadow:
		p.fail(filter.feature, "%s is a shadow model, which must have no effect; make it live", m.Name)
	}
}

// isScoreFeature takes the name of a variable.
func (p *parser) isScoreFeature(variable string) bool {
	_, f := featureNamed(p.spec, variable)
	return f.GetScore()
}
