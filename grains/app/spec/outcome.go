package spec

import (
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/internal/spelling"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// OfDecisions reports whether a feature selects events by their decision, or aggregates a value that it saw.
func OfDecisions(f *appv1.Feature) bool { return SelectsDecisions(f) || f.Decided }

// SelectsDecisions reports whether a feature has an outcome or a rule.
func SelectsDecisions(f *appv1.Feature) bool { return len(f.Outcomes) > 0 || f.Rule != "" }

// CountsApproved reports whether a feature takes every approved event, whichever rules it has matched.
func CountsApproved(s *appv1.Spec, f *appv1.Feature) bool {
	d := Find(s.Decide, f.Event)
	approves := func(outcome string) bool {
		return outcome == Approve || outcome == d.Otherwise && outcome != Review && !Stops(d, outcome)
	}
	return f.Rule == "" && (len(f.Outcomes) == 0 || slices.ContainsFunc(f.Outcomes, approves))
}

// decisionFilter is the outcome and rule of a feature, which can be checked only once the rules are known.
type decisionFilter struct {
	event         string
	feature, rule *yaml.Node
	outcomes      []*yaml.Node
	// score is the model whose score the feature aggregates, or "".
	score string
}

func (p *parser) decisionFilter(f *appv1.Feature, o map[string]*yaml.Node, at *yaml.Node) {
	filter := decisionFilter{event: f.Event, feature: at, rule: o["rule"],
		outcomes: p.list(o["outcome"], "outcome", MaxRules)}
	if f.Score {
		filter.score = f.Field.Name
	}
	for _, n := range filter.outcomes {
		f.Outcomes = append(f.Outcomes, p.outcome(n, "an outcome"))
	}
	slices.Sort(f.Outcomes)
	f.Rule = p.outcome(filter.rule, "a rule")
	switch {
	case !OfDecisions(f):
	case f.Label != "":
		p.fail(at, "outcome and rule apply to events and amounts, not to the label %s; remove them", f.Label)
	default:
		p.filters = append(p.filters, filter)
	}
}

func (p *parser) checkFilter(filter decisionFilter) {
	d := Find(p.spec.Decide, filter.event)
	if d == nil {
		p.fail(filter.feature, "the feature counts decisions, but %s has none; add it to decide", filter.event)
		return
	}
	for _, n := range filter.outcomes {
		p.knownOutcome(d, n)
	}
	if filter.score != "" {
		p.checkScore(filter)
	}
	if filter.rule == nil {
		return
	}
	r := lookup(&p.reader, filter.rule, "rule", filter.rule.Value, d.Rules)
	if r.GetShadow() {
		p.fail(filter.rule, "%s is a shadow rule, which must have no effect; make it live", r.Name)
	}
}

// Outcomes returns those that a decision may have, in order of name.
func Outcomes(d *appv1.DecideSpec) []string {
	outcomes := []string{d.Otherwise, d.Blocked, d.Allowed}
	for _, r := range d.Rules {
		if r.Then != "" {
			outcomes = append(outcomes, r.Then)
		}
	}
	slices.Sort(outcomes)
	return slices.Compact(outcomes)
}

// knownOutcome reads a reference to an outcome.
func (p *parser) knownOutcome(d *appv1.DecideSpec, n *yaml.Node) string {
	outcome := p.text(n, "an outcome")
	if !slices.Contains(Outcomes(d), outcome) {
		p.fail(n, "%s", spelling.Unknown("outcome", outcome, Outcomes(d)))
	}
	return outcome
}
