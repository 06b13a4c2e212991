package spec

import (
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/grains/app/document"
	"github.com/granary-dev/granary/grains/app/script"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// The expectations of a call, besides [ExpectRefused].
const (
	// ExpectResult names the value that the method returns.
	ExpectResult = "result"
	// ExpectFailed names the expectation that the script fails. It wants true, false or a part of the error.
	ExpectFailed = "failed"
)

func (p *exampleParser) call(s *Step, o map[string]*yaml.Node) {
	s.Name, s.Method, _ = strings.Cut(s.Name, ".")
	if s.Method == "" {
		p.fail(o["call"], "call must name an actor and a method, as in {call: wallet.deposit, key: ada}")
		return
	}
	actor := lookup(&p.reader, o["call"], "actor", s.Name, p.spec.Actors)
	if actor == nil {
		return
	}
	if !script.Public(s.Method) {
		p.fail(o["call"], "clients cannot call a function that starts with _ or on_; call a method that leads to it")
		return
	}
	method := lookup(&p.reader, o["call"], "method of "+s.Name, s.Method, actor.Methods)
	if method != nil {
		s.json = p.arguments(o, method)
		s.Scores = p.scores(o["scores"], "model", Names(p.spec.Models))
		s.Expect = p.callExpectations(o["expect"])
	}
}

// arguments checks their names, because a misspelt one would satisfy refused. JSON in a text is not checked.
func (p *exampleParser) arguments(o map[string]*yaml.Node, method *appv1.ActorMethod) string {
	text, place := document.Object, o["call"]
	before := len(p.problems)
	switch n := o["with"]; {
	case n == nil:
	case n.Kind == yaml.ScalarNode:
		return p.text(n, "with")
	case n.Kind == yaml.MappingNode:
		text, place = p.json(n), n
	default:
		p.fail(n, "with must be a mapping of the arguments, such as {cents: 5}")
	}
	if len(p.problems) > before {
		return text
	}
	args, err := document.Decode(text)
	if err == nil {
		err = script.CheckArguments(method, args)
	}
	if err != nil {
		p.fail(place, "%v", err)
	}
	return text
}

func (p *exampleParser) callExpectations(expect *yaml.Node) (all []Expectation) {
	o := p.options(expect, "expect", ExpectResult, ExpectRefused, ExpectFailed)
	endings := 0
	for _, name := range []string{ExpectRefused, ExpectFailed, ExpectResult} {
		n := o[name]
		if n == nil {
			continue
		}
		e := Expectation{Line: n.Line, Column: n.Column, Name: name, Want: p.json(n)}
		if name != ExpectResult && p.text(n, name) == "" {
			p.fail(n, "%s must be true, false or a part of the reason", name)
		}
		if name == ExpectResult || e.Want != "false" {
			endings++
		}
		all = append(all, e)
	}
	if endings > 1 {
		p.fail(expect, "a call ends in one way; expect only one of result, refused and failed")
	}
	return all
}

// stateExpectations accepts any name, because a script can add members that the file does not declare.
func (p *exampleParser) stateExpectations(n *yaml.Node) (all []Expectation) {
	for _, def := range p.pairs(n, "state", maxExampleItems) {
		all = append(all, Expectation{Line: def.key.Line, Column: def.key.Column, Name: p.text(def.key, "a name"),
			Feature: true, Want: p.json(def.value)})
	}
	return all
}
