package spec

import (
	"cmp"
	"strings"

	"go.yaml.in/yaml/v3"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// InputType returns the type of the values that a feature aggregates, or 0 if it takes only events.
func InputType(f *appv1.Feature) appv1.Type {
	return cmp.Or(Find(f.Field.GetMembers(), f.Member).GetType(), f.Field.GetElement(), f.Field.GetType())
}

// ReturnsList reports whether the value of a feature is a list.
func ReturnsList(f *appv1.Feature) bool { return f.N > 0 || f.Whole && f.Field.Type == typeList }

// inputField reads FIELD, FIELD.MEMBER for a list of objects, or a decision's value. It returns false after a problem.
func (p *parser) inputField(f *appv1.Feature, n *yaml.Node, path string, event *appv1.EventSpec, s signature) bool {
	what, before := AggregateName(s.aggregate), len(p.problems)
	name, member, hasMember := strings.Cut(path, ".")
	list := Find(event.Fields, name)
	if list.GetType() != typeList && Index(event.Fields, path) < 0 && p.namesValue(path) {
		return p.valueInput(f, n, path, event)
	}
	if list.GetType() != typeList {
		f.Field = p.typedField(n, path, event, what, s.inputs)
		return f.Field != nil
	}
	f.Field, f.Member = list, member
	switch {
	case event.ShownBy != "":
		p.fail(n, "each shown item would repeat the list; write %s.%s", event.ShownBy, name)
	case hasMember && len(list.Members) == 0:
		p.fail(n, "the elements of %s have no members; write %s.%[1]s", name, event.Name)
	case hasMember:
		lookup(&p.reader, n, "member of "+name, member, list.Members)
	case len(list.Members) > 0:
		p.fail(n, "%s is a list of objects; name a member, as in %s.%[1]s.%[3]s", name, event.Name, list.Members[0].Name)
	}
	return len(p.problems) == before && p.checkType(n, event.Name+"."+path, InputType(f), what, s.inputs)
}
