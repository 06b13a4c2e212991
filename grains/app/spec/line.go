package spec

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/proto"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// LineID names the field with the id of a line, which is its parent's id and its position.
const LineID = "line_id"

// DescribeEach returns the list of a line as EVENT.FIELD, or "" for another event.
func DescribeEach(e *appv1.EventSpec) string {
	if e.Each == "" {
		return ""
	}
	return e.Parent + "." + e.Each
}

// each reads EVENT.FIELD.
func (p *parser) each(n *yaml.Node) (parent, list string) {
	parent, list, _ = strings.Cut(p.text(n, "each"), ".")
	if list == "" && len(p.problems) == 0 {
		p.fail(n, "each needs an event and its list, as in each: order.items")
	}
	return parent, list
}

func (p *parser) line(event, parent *appv1.EventSpec, o map[string]*yaml.Node) {
	n := o["each"]
	list := lookup(&p.reader, n, "field of "+parent.Name, event.Each, parent.Fields)
	switch {
	case list == nil:
	case len(list.Members) == 0:
		p.fail(n, "%s has the type %s, but each needs a list of objects, such as [{sku: string}]", DescribeEach(event),
			FieldType(list))
	case p.descendsFromLine(event):
		p.fail(n, "each %s repeats the list; write each: %s.%s", parent.Name, Root(p.spec, parent.Name).Name, list.Name)
	default:
		event.Fields, event.Time = lineFields(parent, list), parent.Time
		if parent.Id != "" {
			event.Id = LineID
		}
		p.checkLineNames(n, event)
		p.computedLineFields(event, o["fields"])
	}
	if len(event.Fields) > MaxFields {
		p.fail(n, "%s has %d fields, including those of %s; at most %d are allowed", event.Name, len(event.Fields),
			parent.Name, MaxFields)
	}
}

func (p *parser) descendsFromLine(event *appv1.EventSpec) bool {
	parent := Find(p.spec.Events, event.Parent)
	return parent != nil && (parent.Each != "" || p.descendsFromLine(parent))
}

// lineFields returns the parent's other fields, the members of its list, and the id.
func lineFields(parent *appv1.EventSpec, list *appv1.Field) (fields []*appv1.Field) {
	each := fmt.Sprintf("%s %q%s", parent.Name, Paths(list), describeOrigin(Find(parent.Fields, parent.Time)))
	add := func(f *appv1.Field, origin string) {
		plain := plainFields([]*appv1.Field{f})[0]
		plain.Origin = max(1, xxhash.Sum64String(each+origin))
		plain.Required = f.Required && f.Name == parent.Time // computed fields may then use it
		fields = append(fields, plain)
	}
	for _, f := range parent.Fields {
		if f != list {
			add(f, describeOrigin(withUsedInputs(parent, f)...))
		}
	}
	for _, member := range list.Members {
		add(member, " member"+describeOrigin(member))
	}
	if id := Find(parent.Fields, parent.Id); id != nil {
		add(&appv1.Field{Name: LineID, Type: typeString}, " id"+describeOrigin(id))
	}
	return fields
}

// withUsedInputs is [WithInputs] without the members of lists that no expression names.
func withUsedInputs(event *appv1.EventSpec, f *appv1.Field) []*appv1.Field {
	all := WithInputs(event, f)
	var words []string
	for _, input := range all {
		words = append(words, Words.FindAllString(input.Value, -1)...)
	}
	isUnused := func(member *appv1.Field) bool { return !slices.Contains(words, member.Name) }
	for i := 1; i < len(all); i++ {
		all[i] = proto.CloneOf(all[i])
		all[i].Members = slices.DeleteFunc(all[i].Members, isUnused)
	}
	return all
}

// describeOrigin must never be spelled differently, because versions store its hash. It skips nil.
func describeOrigin(fields ...*appv1.Field) (text string) {
	for _, f := range fields {
		if f != nil {
			text += fmt.Sprintf(" %d %d %q %q [%s]", f.Type, f.Element, Paths(f), f.Value, describeOrigin(f.Members...))
		}
	}
	return text
}

// checkLineNames ignores case, as SQL does.
func (p *parser) checkLineNames(n *yaml.Node, event *appv1.EventSpec) {
	for i, f := range event.Fields {
		sameName := func(other *appv1.Field) bool { return strings.EqualFold(other.Name, f.Name) }
		switch {
		case !slices.ContainsFunc(event.Fields[:i], sameName):
		case f.Name == event.Id:
			p.fail(n, "the id of a line is named %s; rename the field or member of %s, and read it with from: %[1]s",
				LineID, event.Parent)
		default:
			p.fail(n, "%s and the elements of %s both have %s; rename the member, as in item_%[3]s: {type: %s, from: %[3]s}",
				event.Parent, event.Each, f.Name, FieldType(f))
		}
	}
}

// computedLineFields adds the fields that a line declares itself.
func (p *parser) computedLineFields(event *appv1.EventSpec, n *yaml.Node) {
	values := make([]*yaml.Node, len(event.Fields))
	for _, def := range p.pairs(n, "fields", MaxFields) {
		f, o := p.declareField(def, event.Fields, "type", "required", "signed", "value")
		p.typeOfField(f, o)
		if o["value"] == nil {
			p.fail(def.key, "a line declares only computed fields; give %s a value, or declare it in %s",
				f.Name, DescribeEach(event))
		}
		event.Fields = append(event.Fields, f)
		values = append(values, o["value"])
	}
	if len(p.problems) == 0 {
		p.computedFields(event, values)
	}
}

// checkLine takes any event.
func (p *parser) checkLine(event *appv1.EventSpec, o map[string]*yaml.Node) {
	if event.Each != "" && Index(p.spec.Rank, event.Name) >= 0 {
		p.fail(o["each"], "%s is a line, so it cannot ask for a list; remove it from rank", event.Name)
	}
}

// lineAdvice says how to count a key that only a list of an event has, or returns "".
func lineAdvice(event *appv1.EventSpec, key string) string {
	for _, f := range event.Fields {
		if Index(f.Members, key) >= 0 && Index(event.Fields, key) < 0 {
			return fmt.Sprintf("declare the event line: {each: %s.%s}, and count that", event.Name, f.Name)
		}
	}
	return ""
}

// keyField reads one field of a key.
func (p *parser) keyField(n *yaml.Node, event *appv1.EventSpec) *appv1.Field {
	if advice := lineAdvice(event, n.Value); advice != "" {
		p.fail(n, "%s has %s only in a list; %s", event.Name, n.Value, advice)
		return nil
	}
	return p.field(n, event, "a key", keyTypes...)
}
