package spec

import (
	"cmp"

	"go.yaml.in/yaml/v3"
)

// The expectations about the HTTP request that gets a response.
const (
	// ExpectID names the id that the script has given the request.
	ExpectID = "id"
	// ExpectBody names its body.
	ExpectBody = "body"
)

const defaultStatus, maxStatus = 200, 599

func (p *exampleParser) respond(s *Step, o map[string]*yaml.Node) {
	if lookup(&p.reader, o["respond"], "endpoint", s.Name, p.spec.Endpoints) == nil {
		return
	}
	s.Key = p.text(o["id"], "id")
	s.Status = cmp.Or(int(p.number(o["status"], "status", defaultStatus, maxStatus, true)), defaultStatus)
	if body := o["with"]; body != nil && body.Kind != yaml.ScalarNode {
		s.json = p.json(body)
	} else if body != nil && !isNull(body) {
		s.json = p.text(body, "with")
	}
	s.Scores = p.scores(o["scores"], "model", Names(p.spec.Models))
	expected := p.options(o["expect"], "expect", ExpectID, ExpectBody)
	if n := expected[ExpectID]; n != nil {
		want := encodeJSON(p.text(n, ExpectID))
		s.Expect = append(s.Expect, Expectation{Line: n.Line, Column: n.Column, Name: ExpectID, Want: want})
	}
	if n := expected[ExpectBody]; n != nil {
		s.Expect = append(s.Expect, Expectation{Line: n.Line, Column: n.Column, Name: ExpectBody, Want: p.json(n)})
	}
}
