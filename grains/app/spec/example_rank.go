package spec

import "go.yaml.in/yaml/v3"

func (p *exampleParser) rank(s *Step, o map[string]*yaml.Node) {
	r := lookup(&p.reader, o["rank"], "ranked event", s.Name, p.spec.Rank)
	if r == nil {
		return
	}
	s.json = p.payload(o["with"], Find(p.spec.Events, r.Name), "items", "limit", "offset")
	expected := p.options(o["expect"], "expect", "items", "variant", ExpectRefused)
	s.Expect = p.refusalExpectation(expected)
	if n := expected["items"]; n != nil {
		keys := []string{}
		for _, item := range p.items(n, "items") {
			keys = append(keys, p.text(item, "a key"))
		}
		s.Expect = append(s.Expect, Expectation{Line: n.Line, Column: n.Column, Name: "items", Want: encodeJSON(keys)})
	}
	if n := expected["variant"]; n != nil {
		p.among(n, "variant", Names(r.Variants))
		s.Expect = append(s.Expect, Expectation{Line: n.Line, Column: n.Column, Name: "variant", Want: encodeJSON(n.Value)})
	}
}
