package spec

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/grains/compute/rule"
	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/internal/lazyregexp"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// MaxRules applies to each type of event.
const MaxRules = 256

// MaxPoints bounds the points of one rule, in both directions.
const MaxPoints = 100_000

// pointsName is the variable with the total of the points.
const pointsName = "points"

// The rules that a decision names when a list has decided.
const (
	BlockList = "block_list"
	AllowList = "allow_list"
)

// The usual outcomes. DefaultBlocked is that for a blocked key, unless the file names another.
const (
	Approve        = "approve"
	Review         = "review"
	DefaultBlocked = "decline"
)

var outcomeName = lazyregexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]{0,63}$`)

// decision returns the nodes of the rules, which can be checked only once the models are known.
func (p *parser) decision(def pair) []*yaml.Node {
	event := lookup(&p.reader, def.key, "event", def.key.Value, p.declaredEvents())
	o := p.options(def.value, "a decision", "entity", "rules", "otherwise", "blocked", "allowed", "stops", "holdout",
		"amount", "costs", "show", "outcomes")
	if event == nil {
		return nil
	}
	if event.ShownBy != "" || Index(p.spec.Rank, event.Name) >= 0 {
		p.fail(def.key, "%s is ranked, so it cannot be decided; filter its items with where", event.Name)
	}
	owner := event.Owner
	if p.owner(event, o["entity"]); owner != "" && owner != event.Owner {
		p.fail(o["entity"], "the entity that stores an event also decides on it, but the owner of %s is %s",
			event.Name, owner)
	}
	d := &appv1.DecideSpec{Name: event.Name, Otherwise: cmp.Or(p.outcome(o["otherwise"], "an outcome"), Approve)}
	d.Blocked = cmp.Or(p.outcome(o["blocked"], "an outcome"), DefaultBlocked)
	d.Allowed = cmp.Or(p.outcome(o["allowed"], "an outcome"), d.Otherwise)
	p.display(d, event, o)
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

// HasPoints reports whether some rule adds points, which those without an outcome do.
func HasPoints(d *appv1.DecideSpec) bool {
	return slices.ContainsFunc(d.Rules, func(r *appv1.RuleSpec) bool { return r.Then == "" })
}

// Effect returns the outcome of a rule, or describes its points.
func Effect(r *appv1.RuleSpec) string {
	if r.Then == "" {
		return fmt.Sprintf("%+d points", r.Points)
	}
	return r.Then
}

// RuleVariables returns what the rules may use after an event's columns: its scores, the lists and the points.
func RuleVariables(s *appv1.Spec, d *appv1.DecideSpec) []rule.Variable {
	variables := append(ModelVariables(s, d.Name), ListVariables(s)...)
	if HasPoints(d) {
		variables = append(variables, rule.Variable{Name: pointsName, Type: cel.IntType})
	}
	return variables
}

// declareRule adds a rule without its condition. It returns the keys of the rule, or nil if it adds none.
func (p *parser) declareRule(d *appv1.DecideSpec, n *yaml.Node) map[string]*yaml.Node {
	before := len(p.problems)
	o := p.options(n, "a rule", "name", "when", "then", "points", "shadow")
	if len(p.problems) > before {
		return nil
	} else if o["name"] == nil || o["when"] == nil || o["then"] == nil && o["points"] == nil {
		p.fail(n, "a rule needs name, when and then or points; for example "+
			"{name: large, when: amount > 1000, then: review}")
		return nil
	}
	r := &appv1.RuleSpec{Name: p.outcome(o["name"], "a rule"), Then: p.outcome(o["then"], "an outcome"),
		Shadow: p.flag(o["shadow"], "shadow"), Points: int32(p.number(o["points"], "points", -MaxPoints, MaxPoints, true))}
	p.unique(o["name"], r.Name, Names(d.Rules))
	isPoints := func(v rule.Variable) bool { return v.Name == pointsName }
	switch {
	case strings.EqualFold(r.Name, BlockList) || strings.EqualFold(r.Name, AllowList):
		p.fail(o["name"], "the name %q is reserved for the decisions of lists; choose another", r.Name)
	case o["points"] == nil:
	case o["then"] != nil:
		p.fail(o["then"], "a rule with points does not decide; add another rule, such as when: points >= 50")
	case slices.ContainsFunc(p.variables[d.Name], isPoints) || Index(p.spec.Models, pointsName) >= 0:
		p.fail(o["points"], "the total is named points, and so is a field, derived value or model; rename that")
	}
	d.Rules = append(d.Rules, r)
	return o
}

func (p *parser) rules(d *appv1.DecideSpec, nodes []*yaml.Node) {
	var conditions []expression
	var thens []*yaml.Node
	for _, n := range nodes {
		o := p.declareRule(d, n)
		if o != nil {
			conditions = append(conditions, expression{node: o["when"]})
			thens = append(thens, o["then"])
		}
	}
	variables := slices.Concat(p.variables[d.Name], RuleVariables(p.spec, d))
	for i, r := range d.Rules {
		c := &conditions[i]
		r.When, c.Reviewed = p.condition(c.node, "when", variables)
		if c.Reviewed == nil {
			continue
		}
		for _, used := range c.Uses {
			switch name := variables[used].Name; {
			case Find(p.spec.Models, name).GetShadow() && !r.Shadow:
				p.fail(c.node, "%s is a shadow model, which must have no effect; add shadow: true to the rule, or "+
					"remove it from the model", name)
			case r.Then == "" && name == pointsName:
				p.fail(c.node, "a rule with points cannot use their total; give it an outcome with then")
			}
		}
	}
	if len(p.problems) == 0 {
		p.stops(d, p.decideOptions[d.Name])
		p.checkNewKeys(d, conditions)
		p.implyDemands(d, conditions)
		p.checkOutcomes(d, thens)
		p.checkReach(d, conditions)
	}
}
