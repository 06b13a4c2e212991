package spec

import (
	"go.yaml.in/yaml/v3"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// eventFilter reads EVENT or {event: EVENT, where: CONDITION}. The event is nil after a problem.
func (p *parser) eventFilter(n *yaml.Node, key string) (event *appv1.EventSpec, where string) {
	o := map[string]*yaml.Node{"event": n}
	if n.Kind == yaml.MappingNode {
		o = p.options(n, key, "event", "where")
	}
	if o["event"] == nil {
		p.fail(n, "%s needs an event, as in %[1]s: {event: login, where: ok}", key)
		return nil, ""
	}
	event = lookup(&p.reader, o["event"], "event", p.text(o["event"], key), p.declaredEvents())
	if event == nil || o["where"] == nil {
		return event, ""
	}
	where, _ = p.condition(o["where"], "where", FieldVariables(event))
	if where == "" {
		return nil, ""
	}
	return event, where
}

func describeFilter(event, where string) string {
	if where == "" {
		return event
	}
	return "{event: " + event + ", where: " + OneLine(where) + "}"
}
