package spec

import (
	"slices"

	"go.yaml.in/yaml/v3"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Together, these paths identify a message of Adyen.
const adyenReference, adyenCode = AdyenItem + ".pspReference", AdyenItem + ".eventCode"

// warnOfMissingIDs passes a source with a signature, whose items have their signed content as a last id.
func (p *parser) warnOfMissingIDs(s *appv1.SourceSpec, source *yaml.Node) {
	if s.Verify != "" || s.Id != nil {
		return
	}
	for _, route := range s.Routes {
		for _, name := range route.Events {
			if event := Find(p.spec.Events, name); event != nil && event.Id == "" {
				p.warn(source, "neither the source nor %s has an id, so a redelivery counts twice; add one, such as "+
					"id: messageId", name)
				return
			}
		}
	}
}

// checkSharedReferences refuses the events that would take a chargeback's reversal for a retry of that chargeback.
func (p *parser) checkSharedReferences(s *appv1.SourceSpec, source *yaml.Node) {
	for _, event := range p.spec.Events {
		id := s.Id.GetPaths()
		if event.Id != "" {
			id = Find(event.Fields, event.Id).GetFrom()
		}
		types := typesRoutedTo(s, event.Name)
		if s.Verify == VerifyAdyen && len(types) > 1 && slices.Contains(id, adyenReference) {
			p.fail(source, "the id of %s is pspReference, which %s and %s may share, so only the first would be stored; "+
				"remove that id, because the source tells Adyen's messages apart", event.Name, types[0], types[1])
		}
	}
}

func typesRoutedTo(s *appv1.SourceSpec, event string) (types []string) {
	for _, route := range s.Routes {
		if slices.Contains(route.Events, event) {
			types = append(types, route.Name)
		}
	}
	return types
}

// addedAmount is an event without an id, whose amounts the feature at a node adds up.
type addedAmount struct {
	event *appv1.EventSpec
	node  *yaml.Node
}

// checkAddedAmounts requires that two messages differ in their stored JSON, because a label counts equal events once.
func (p *parser) checkAddedAmounts() {
	for _, a := range p.addedAmounts {
		if remedy := p.howToIdentify(a.event); remedy != "" {
			p.fail(a.node, "%s has no id, so a second equal amount would look like a redelivery; %s", a.event.Name, remedy)
		}
	}
}

// howToIdentify returns "" if an event has sources, and it stores what identifies the messages of each.
func (p *parser) howToIdentify(event *appv1.EventSpec) (remedy string) {
	const addID = "add id: FIELD to that event"
	remedy = addID
	for _, s := range p.spec.Sources {
		if len(typesRoutedTo(s, event.Name)) == 0 {
			continue
		}
		paths := s.Id.GetPaths()
		if s.Verify == VerifyAdyen && s.Id == nil {
			paths = []string{adyenReference, adyenCode}
		}
		if len(paths) == 0 {
			return addID
		}
		for _, path := range paths {
			if event.StoreDeclared && !ReadsPath(event, path) {
				return "add a field with from: " + path + " to that event"
			}
		}
		remedy = ""
	}
	return remedy
}

// ReadsPath reports whether a field of an event reads a checked path.
func ReadsPath(event *appv1.EventSpec, path string) bool {
	wanted := Steps(path)
	return slices.ContainsFunc(event.Fields, func(f *appv1.Field) bool {
		return slices.ContainsFunc(Paths(f), func(steps []string) bool { return slices.Equal(steps, wanted) })
	})
}
