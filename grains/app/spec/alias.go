package spec

import (
	"slices"

	"go.yaml.in/yaml/v3"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// MaxAliases bounds the aliases that one event claims.
const MaxAliases = 8

// AliasedEvents returns the types of events that have aliases, in the order of the file.
func AliasedEvents(s *appv1.Spec) (names []string) {
	for _, event := range s.Events {
		for _, alias := range event.Aliases {
			if !slices.Contains(names, alias.Of) {
				names = append(names, alias.Of)
			}
		}
	}
	return names
}

// aliases reads the key alias of an event, once the labels and decisions are known.
func (p *parser) aliases(event *appv1.EventSpec, n *yaml.Node) {
	for _, item := range p.list(n, "alias", MaxAliases) {
		p.alias(event, item)
	}
	if len(event.Aliases) > MaxAliases {
		p.fail(n, "an event may claim at most %d aliases; remove some", MaxAliases)
	}
}

func (p *parser) alias(event *appv1.EventSpec, n *yaml.Node) {
	before := len(p.problems)
	o := p.options(n, "an alias", "of", "id", "as", "where")
	for _, key := range []string{"of", "id", "as"} {
		if o[key] == nil && len(p.problems) == before {
			p.fail(n, "an alias needs %s, as in {of: payment, id: attempt, as: charge}", key)
		}
	}
	if len(p.problems) > before {
		return
	}
	of := p.aliasedEvent(o["of"])
	id := p.field(o["id"], event, "an id", typeString, typeInt)
	var where string
	if o["where"] != nil {
		where, _ = p.condition(o["where"], "where", FieldVariables(event))
	}
	for _, as := range p.list(o["as"], "as", MaxAliases) {
		field := p.field(as, event, "an alias", typeString, typeInt)
		switch {
		case of == nil || id == nil || field == nil:
		case field == id:
			p.fail(as, "id and as name the same field; id has the %s's own id, and as its further one", of.Name)
		default:
			event.Aliases = append(event.Aliases, &appv1.AliasSpec{Of: of.Name, Id: id.Name, Field: field.Name, Where: where})
			p.acceptInLabelEvents(of, field)
		}
	}
}

func (p *parser) aliasedEvent(n *yaml.Node) *appv1.EventSpec {
	event := lookup(&p.reader, n, "event", p.text(n, "of"), p.declaredEvents())
	labelsIt := func(l *appv1.LabelSpec) bool { return l.Event == event.Name }
	switch {
	case event == nil:
	case event.ShownBy != "" || Index(p.spec.Rank, event.Name) >= 0:
		p.fail(n, "%s belongs to a ranking, so it cannot have an alias", event.Name)
	case Index(p.spec.Decide, event.Name) < 0 && !slices.ContainsFunc(p.spec.Labels, labelsIt):
		p.fail(n, "only a decided or labelled event can have an alias; add %s to decide, or give it a label", event.Name)
	}
	return event
}

// acceptInLabelEvents lets NAME_label take a textual alias of an event whose own id is a number.
func (p *parser) acceptInLabelEvents(of *appv1.EventSpec, alias *appv1.Field) {
	for _, l := range p.spec.Labels {
		if l.Event == of.Name && alias.Type == typeString {
			Find(Find(p.spec.Events, LabelEvent(l.Name)).Fields, LabelIDField).Type = typeString
		}
	}
}
