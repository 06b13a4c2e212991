package source

import (
	"slices"
	"strconv"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/grains/app/spec"
)

// Part is an item of a message.
type Part struct {
	// Path leads to it in the message. It is empty if the item is the whole message.
	Path []string
	JSON string
	// Events are those of its route, even if the source's where leaves it out.
	Events []string
}

// Parts returns the items of a message for a source. It returns none if the app has no such source.
func Parts(a *registry.App, name string, body []byte, headers map[string]string) (parts []Part) {
	s, err := sourceOf(a, name)
	if err != nil {
		return nil
	}
	_, elements, _ := s.elements(body) // an unreadable message has none
	headers = s.underEitherName(lowerNames(headers))
	var array []string
	if s.Each != "" {
		array = spec.Steps(s.Each)
	}
	for i, element := range elements {
		part := Part{JSON: element.Raw}
		if element.IsObject() {
			part.Events = spec.Find(s.Routes, locate(s.By, element, headers)).GetEvents()
		}
		if element.Index > 0 { // it is within the body
			part.Path = append(slices.Clip(array), strconv.Itoa(i))
		}
		parts = append(parts, part)
	}
	return parts
}
