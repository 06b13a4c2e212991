package spec

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/internal/base/excerpt"
	"github.com/granary-dev/granary/internal/kinds/rule"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// MaxRules applies to each type of event.
const MaxRules = 256

// The rules that a decision names when a list has decided.
const (
	BlockList = "block_list"
	AllowList = "allow_list"
)

// DefaultBlocked is the outcome for a blocked key, unless the file names another.
const DefaultBlocked = "decline"

var outcomeName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]{0,63}$`)

// decision returns the nodes of the rules, which can be checked only once the models are known.
func (p *parser) decision(def pair) []*yaml.Node {
	event := lookup(&p.reader, def.key, "event", def.key.Value, p.declaredEvents())
	o := p.options(def.value, "a decision", "entity", "rules", "otherwise", "blocked", "allowed", "stops", "holdout")
	if event == nil {
		return nil
	}
	hasKey := func(entity *appv1.EntitySpec) bool { return Reaches(event, entity) }
	if event.Time != "" && slices.ContainsFunc(p.spec.Entities, hasKey) {
		p.warnOfEdition(placeOf(def.key, editionTime))
	}
	owner := event.Owner
	if p.owner(event, o["entity"]); owner != "" && owner != event.Owner {
		p.fail(o["entity"], "the entity that stores an event also decides on it, but the owner of %s is %s",
			event.Name, owner)
	}
	d := &appv1.DecideSpec{Name: event.Name, Otherwise: cmp.Or(p.outcome(o["otherwise"], "an outcome"), "approve")}
	d.Blocked = cmp.Or(p.outcome(o["blocked"], "an outcome"), DefaultBlocked)
	d.Allowed = cmp.Or(p.outcome(o["allowed"], "an outcome"), d.Otherwise)
	p.spec.Decide = append(p.spec.Decide, d)
	p.decideOptions[d.Name] = o
	if n := o["rules"]; n != nil && n.Kind == yaml.SequenceNode && len(n.Content) == 0 {
		return nil
	} else if n != nil && n.Kind != yaml.SequenceNode {
		p.fail(n, "rules must be a list, such as [{name: large, when: amount > 1000, then: review}]")
		return nil
	}
	return p.list(o["rules"], "rules", MaxRules)
}

// outcome reads the name of an outcome or a rule.
func (p *parser) outcome(n *yaml.Node, what string) string {
	text := p.text(n, what)
	if n != nil && !outcomeName.MatchString(text) {
		p.fail(n, "%q cannot name %s: use up to 64 letters, digits, '_', '-' and '.'", excerpt.Of(text), what)
	}
	return text
}

// ModelVariables returns the scores of an event's models.
func ModelVariables(s *appv1.Spec, event string) (variables []rule.Variable) {
	for _, m := range s.Models {
		if slices.Contains(m.Events, event) {
			variables = append(variables, rule.Variable{Name: m.Name, Type: cel.DoubleType})
		}
	}
	return variables
}

func (p *parser) rules(d *appv1.DecideSpec, nodes []*yaml.Node) {
	variables := slices.Concat(p.variables[d.Name], ModelVariables(p.spec, d.Name))
	var conditions []expression
	for _, n := range nodes {
		before := len(p.problems)
		o := p.options(n, "a rule", "name", "when", "then", "shadow")
		if len(p.problems) > before {
			continue
		} else if o["name"] == nil || o["when"] == nil || o["then"] == nil {
			p.fail(n, "a rule needs name, when and then; for example {name: large, when: amount > 1000, then: review}")
			continue
		}
		r := &appv1.RuleSpec{Name: p.outcome(o["name"], "a rule"), Then: p.outcome(o["then"], "an outcome"),
			Shadow: p.flag(o["shadow"], "shadow")}
		if p.unique(o["name"], r.Name, Names(d.Rules)); strings.EqualFold(r.Name, BlockList) ||
			strings.EqualFold(r.Name, AllowList) {
			p.fail(o["name"], "the name %q is reserved for the decisions of lists; choose another", r.Name)
		}
		d.Rules = append(d.Rules, r)
		text, condition := p.condition(o["when"], "when", variables)
		if condition == nil {
			continue
		}
		r.When, conditions = text, append(conditions, expression{condition, o["when"]})
		for _, i := range condition.Uses {
			if m := Find(p.spec.Models, variables[i].Name); m.GetShadow() && !r.Shadow {
				p.fail(o["when"], "%s is a shadow model, which must have no effect; add shadow: true to the rule, or "+
					"remove it from the model", m.Name)
			}
		}
	}
	if len(p.problems) == 0 {
		p.checkNewKeys(Find(p.spec.Events, d.Name), conditions)
		p.stops(d, p.decideOptions[d.Name])
		p.checkHoldout(d, conditions)
	}
}
