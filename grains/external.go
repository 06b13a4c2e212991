package grains

import (
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"
)

// defineExternalTypes makes events available under their external names, in every version that handles them.
func (d *Definition) defineExternalTypes(types map[string]proto.Message) error {
	for _, name := range slices.Sorted(maps.Keys(types)) {
		if CheckKey(name) != nil {
			return fmt.Errorf("kind %q: external type %q must be 1 to %d bytes of UTF-8 without control characters",
				d.Name, clip(name), MaxKeyBytes)
		}
		event := string(proto.MessageName(types[name]))
		if d.byName[event] == nil {
			return fmt.Errorf("kind %q: external type %q must map to an event that the kind handles", d.Name, name)
		}
		for _, version := range d.Versions() {
			if other := version.byName[name]; other != nil {
				return fmt.Errorf("kind %q: external type %q already names the event %s", d.Name, name, other.Name)
			}
			if e := version.byName[event]; e != nil {
				version.byName[name], e.external = e, append(e.external, name)
			}
		}
	}
	return nil
}

// ExternalTypes returns the sorted names that [Kind.ExternalTypes] gives the event.
func (e *EventType) ExternalTypes() []string { return e.external }
