package spec

import (
	"fmt"

	"go.yaml.in/yaml/v3"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Root returns the sent event from which a timer or a line descends. Any other event is its own root.
func Root(s *appv1.Spec, name string) *appv1.EventSpec {
	event := Find(s.Events, name)
	for event.GetParent() != "" {
		event = Find(s.Events, event.Parent)
	}
	return event
}

// WhyNotSent explains that a timer or a line cannot be sent.
func WhyNotSent(child *appv1.EventSpec) string {
	return fmt.Sprintf("%s cannot be sent, because the cluster makes it from %s", child.Name, child.Parent)
}

// namedOwner is the owner that a file names for a child.
type namedOwner struct {
	child *appv1.EventSpec
	node  *yaml.Node
}

// checkChildOwner accepts only the owner of the child's root. It makes that explicit, so edits keep it.
func (p *parser) checkChildOwner(named namedOwner) {
	name, root := p.roleOf(named.child, named.node, "owner"), Root(p.spec, named.child.Name)
	switch {
	case name == "":
	case Index(Roles(root, EntityOf(p.spec, name)), name) < 0:
		p.fail(named.node, "%s is stored with its %s, which lacks the key of %s; remove this key, because rules can use "+
			"the features of %[3]s without it", named.child.Name, root.Name, name)
	case name != p.firstOwner(root):
		p.fail(named.node, "%s is stored with its %s, whose owner is not %s; remove this key, or give %[2]s that owner",
			named.child.Name, root.Name, name)
	default:
		root.Owner = name
	}
}

// firstOwner returns the owner that the file names for an event, or else its first role that can own events, or "".
func (p *parser) firstOwner(event *appv1.EventSpec) string {
	if event.Owner != "" {
		return event.Owner
	}
	for _, entity := range p.spec.Entities {
		if entity.StaleMicros == 0 && Reaches(event, entity) {
			return Roles(event, entity)[0].Name
		}
	}
	return ""
}
