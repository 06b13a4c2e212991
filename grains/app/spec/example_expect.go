package spec

import (
	"math"
	"slices"
	"strconv"

	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/grains/compute/rule"
	"github.com/granary-dev/granary/internal/spelling"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// ExpectRefused names the expectation that an event is refused. It wants true, false or a part of the reason.
const ExpectRefused = "refused"

// ExpectCount names the number of times that a timer has fired, or actors have sent an event, since the last step that
// asked.
const ExpectCount = "count"

// decisionKeys are the members of a decision that a test can expect.
var decisionKeys = []string{"outcome", "rule", "points", "matched", "failed", "shadow"}

// Expectation is a value that a step must give.
type Expectation struct {
	Line, Column int
	// Name is a key under expect, or with Feature one under features or state.
	Name    string
	Feature bool
	// Want is in JSON. A list of rules is sorted.
	Want string
}

// refusalExpectation takes the keys under expect.
func (p *exampleParser) refusalExpectation(o map[string]*yaml.Node) (all []Expectation) {
	if refused := o[ExpectRefused]; refused != nil {
		want := p.json(refused)
		if p.text(refused, ExpectRefused) == "" {
			p.fail(refused, "refused must be true, false or a part of the reason")
		} else if len(o) > 1 && want != "false" {
			p.fail(refused, "a refused event has no decision and no features; expect only refused")
		}
		all = append(all, Expectation{Line: refused.Line, Column: refused.Column, Name: ExpectRefused, Want: want})
	}
	return all
}

// expectOptions reads the keys that describe an event, and one other.
func (p *exampleParser) expectOptions(n *yaml.Node, other string) map[string]*yaml.Node {
	return p.options(n, "expect", slices.Concat(decisionKeys, []string{"features", other})...)
}

// fired puts the count first, because the other expectations need an event.
func (p *exampleParser) fired(s *Step, step map[string]*yaml.Node) {
	what, events := "timer", Timers(p.spec)
	if len(p.spec.Actors) > 0 {
		isLine := func(e *appv1.EventSpec) bool { return e.Each != "" }
		what, events = "timer or event", slices.DeleteFunc(slices.Clone(p.spec.Events), isLine)
	}
	event := lookup(&p.reader, step["fired"], what, s.Name, events)
	if event == nil {
		return
	}
	o := p.expectOptions(step["expect"], ExpectCount)
	count := Expectation{Line: s.Line, Column: s.Column, Name: ExpectCount, Want: "1"}
	if n := o[ExpectCount]; n != nil {
		count.Want = strconv.Itoa(int(p.number(n, ExpectCount, 0, maxExampleEvents, true)))
		if count.Want == "0" && len(o) > 1 {
			p.fail(n, "a timer that has not fired has no decision and no features; expect only count")
		}
	}
	s.Expect = append([]Expectation{count}, p.eventExpectations(o, event)...)
}

func (p *exampleParser) eventExpectations(o map[string]*yaml.Node, event *appv1.EventSpec) (all []Expectation) {
	d := Find(p.spec.Decide, event.Name)
	for _, key := range decisionKeys {
		switch n := o[key]; {
		case n == nil:
		case d == nil:
			p.fail(n, "%s is not decided, so it has no %s; expect features, or add it to decide", event.Name, key)
		default:
			all = append(all, Expectation{Line: n.Line, Column: n.Column, Name: key, Want: p.decisionValue(n, key, d)})
		}
	}
	if o["features"] == nil {
		return all
	}
	known := variableNames(Variables(p.spec, event))
	for _, derived := range p.spec.Derived {
		if slices.Contains(derived.Events, event.Name) {
			known = append(known, derived.Name)
		}
	}
	return append(all, p.featureExpectations(o["features"], known)...)
}

func (p *exampleParser) decisionValue(n *yaml.Node, key string, d *appv1.DecideSpec) string {
	switch key {
	case "points":
		return strconv.Itoa(int(p.number(n, key, math.MinInt32, math.MaxInt32, true)))
	case "rule":
		if p.text(n, key) != "" { // otherwise has no rule
			p.among(n, "rule", append(Names(d.Rules), BlockList, AllowList))
		}
	case "matched", "failed":
		names := []string{}
		for _, item := range p.items(n, key) {
			p.among(item, "rule", Names(d.Rules))
			names = append(names, item.Value)
		}
		slices.Sort(names)
		return encodeJSON(names)
	}
	return encodeJSON(p.text(n, key))
}

func (p *exampleParser) featureExpectations(n *yaml.Node, known []string) (all []Expectation) {
	for _, def := range p.pairs(n, "features", maxExampleItems) {
		p.among(def.key, "feature", known)
		all = append(all, Expectation{Line: def.key.Line, Column: def.key.Column, Name: def.key.Value, Feature: true,
			Want: p.json(def.value)})
	}
	return all
}

// among checks that a node is one of some names.
func (p *exampleParser) among(n *yaml.Node, what string, known []string) {
	name := p.text(n, "a name")
	if len(p.problems) < maxProblems && !slices.Contains(known, name) {
		p.fail(n, "%s", spelling.Unknown(what, name, known))
	}
}

func variableNames(variables []rule.Variable) (names []string) {
	for _, v := range variables {
		names = append(names, v.Name)
	}
	return names
}
