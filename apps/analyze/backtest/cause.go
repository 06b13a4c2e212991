package backtest

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// side is a verdict with the type of event in the version that gave it, or nil if that is unknown.
type side struct {
	verdict
	event *plan.Event
}

func (s side) isListed() bool { return s.rule == spec.BlockList || s.rule == spec.AllowList }

func (s side) declared(rule string) *appv1.RuleSpec { return spec.Find(s.event.Decider.Rules, rule) }

func cause(kind, name, reason string) *appv1.Cause {
	return &appv1.Cause{Kind: kind, Name: name, Reason: reason}
}

func listsCause() *appv1.Cause {
	return cause("lists", "", "a list matches differently, as when it decided on imported history")
}

// causeOf explains why two outcomes differ. Of several causes, it prefers a changed rule to a changed input.
func causeOf(before, after side) *appv1.Cause {
	switch {
	case before.outcome == "" || after.outcome == "":
		return cause("undecided", "", "one of the two versions does not decide on the event")
	case (before.isListed() || after.isListed()) && before.rule != after.rule:
		return listsCause()
	case deciderOf(before.event) == nil:
		return cause("version", "", "the version that decided is no longer stored")
	}
	p := pair{before, after}
	rules := p.suspects()
	for _, explain := range []func(rule string) *appv1.Cause{p.definitionCause, p.inputCause} {
		for _, rule := range rules {
			if c := explain(rule); c != nil {
				return c
			}
		}
	}
	if i := slices.IndexFunc(rules, p.flipped); i >= 0 {
		return cause("input", rules[i], "an input of the rule "+rules[i]+" has another value")
	}
	return cause("rule", "", "the order of the rules or an option of decide, such as otherwise, has changed")
}

// orDegraded blames a degraded decision if it lacked what the cause names. A backtest reuses the values of features and
// unchanged models, so no other lack can change an outcome.
func orDegraded(c *appv1.Cause, unavailable []string) *appv1.Cause {
	lacked := c.Name
	if c.Kind == "lists" {
		lacked = "lists"
	} else if c.Kind != "model" {
		return c
	}
	if !slices.Contains(unavailable, lacked) {
		return c
	}
	return cause("degraded", lacked, "the decision could not read "+lacked+" in time")
}

// pair is two decisions by known versions.
type pair struct{ before, after side }

func (p pair) flipped(rule string) bool { return p.before.matches(rule) != p.after.matches(rule) }

// suspects returns the rules that decided on either side, and the rules with points if one of those depends on them.
func (p pair) suspects() (rules []string) {
	for _, s := range []side{p.after, p.before} {
		i := spec.Index(s.event.Decider.Rules, s.rule)
		if i < 0 {
			continue
		}
		rules = append(rules, s.rule)
		if !p.flipped(s.rule) || !s.event.Decider.Reads(i).Points {
			continue
		}
		for _, r := range slices.Concat(p.after.event.Decider.Rules, p.before.event.Decider.Rules) {
			if r.Then == "" && (p.before.matches(r.Name) || p.after.matches(r.Name)) {
				rules = append(rules, r.Name)
			}
		}
	}
	return rules
}

// definitionCause ignores a new condition that has the same result.
func (p pair) definitionCause(rule string) *appv1.Cause {
	before, after := p.before.declared(rule), p.after.declared(rule)
	var verb string
	switch {
	case before == nil:
		verb = "was added"
	case after == nil:
		verb = "was removed"
	case before.Shadow && !after.Shadow:
		verb = "was made live"
	case spec.Effect(before) != spec.Effect(after), p.flipped(rule) && !proto.Equal(before, after):
		verb = "was changed"
	default:
		return nil
	}
	return cause("rule", rule, "the rule "+rule+" "+verb)
}

// inputCause takes a rule that both sides have.
func (p pair) inputCause(rule string) *appv1.Cause {
	if !p.flipped(rule) {
		return nil
	}
	e := p.after.event
	reads := e.Decider.Reads(spec.Index(e.Decider.Rules, rule))
	for _, c := range reads.Columns {
		if spec.Find(p.before.event.Columns, c.Name).ID != c.ID {
			return cause("feature", c.Name, "the definition of "+c.Name+" was changed")
		}
	}
	rescored := len(reads.Models) > 0 && p.before.scores != p.after.scores
	for _, m := range reads.Models {
		if change := p.modelChange(m); rescored && change != "" {
			return cause("model", m.Name, fmt.Sprintf("the model %s %s, so %s", m.Name, change, rescoring(m)))
		}
	}
	countsDecisions := func(c plan.Column) bool { return dependsOnDecisions(e, spec.Index(e.Columns, c.Name)) }
	switch {
	case reads.Lists && p.before.lookups != p.after.lookups:
		return listsCause()
	case len(decisionSeries(e)) > 0 && (rescored || slices.ContainsFunc(reads.Columns, countsDecisions)):
		return cause("decisions", "", "features count the earlier decisions, and some of those differ")
	case rescored:
		return cause("model", reads.Models[0].Name, "the model "+reads.Models[0].Name+" gives another score")
	}
	return nil
}

func rescoring(m *plan.Model) string {
	if m.Label == "" {
		return "its scores differ"
	}
	return "the backtest trained it again"
}

// modelChange says how a model of the later side differs from the earlier one of its name, or returns "".
func (p pair) modelChange(after *plan.Model) string {
	before := spec.Find(p.before.event.Decider.Models, after.Name)
	switch {
	case before == nil || before.Digest != after.Digest:
		return "was replaced"
	case before.LabelID != after.LabelID:
		return "has another label"
	}
	if name := extraInput(p.after.event, after, p.before.event, before); name != "" {
		return "has the new or changed input " + name
	}
	if name := extraInput(p.before.event, before, p.after.event, after); name != "" {
		return "has lost the input " + name
	}
	return ""
}

// extraInput returns the first input of a model whose definition another model lacks, or "".
func extraInput(e *plan.Event, m *plan.Model, otherEvent *plan.Event, other *plan.Model) string {
	has := map[uint32]bool{}
	for _, name := range other.Inputs {
		has[spec.Find(otherEvent.Columns, name).ID] = true
	}
	for _, name := range m.Inputs {
		if !has[spec.Find(e.Columns, name).ID] {
			return name
		}
	}
	return ""
}
