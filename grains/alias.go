package grains

import (
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/anypb"
)

// defineAliases makes renamed events available under their former names, in every version of the kind.
func (d *Definition) defineAliases(aliases map[string]proto.Message) error {
	d.aliases = map[string]string{}
	for _, former := range slices.Sorted(maps.Keys(aliases)) {
		if !protoreflect.FullName(former).IsValid() || aliases[former] == nil {
			return fmt.Errorf("kind %q: alias %q must map a full name, such as shop.v1.Added, to a message",
				d.Name, clip(former))
		}
		if e, ok := d.byName[former]; ok && e.Name == former {
			return fmt.Errorf("kind %q: alias %s is also an event of the kind; remove one of them", d.Name, former)
		}
		current := string(proto.MessageName(aliases[former]))
		d.aliases[former] = current
		for _, version := range d.Versions() {
			e, ok := version.byName[current]
			if !ok {
				continue // the kind only emits this message
			}
			e.aliases = append(e.aliases, former)
			for _, name := range []string{former, string(protoreflect.FullName(former).Name())} {
				if version.byName[name] == nil {
					version.byName[name] = e
				}
			}
		}
	}
	return nil
}

// Names returns the full name of the event, followed by its former names.
func (e *EventType) Names() []string { return append([]string{e.Name}, e.aliases...) }

// Renamed reports whether any kind declares former as an alias of the message named current.
func (c *Catalog) Renamed(former, current string) bool {
	return former != current && slices.ContainsFunc(c.kinds, func(d *Definition) bool {
		name, ok := d.aliases[former]
		return ok && name == current
	})
}

// RenamedReply reports whether two encoded replies differ only in that the message was renamed.
func (c *Catalog) RenamedReply(former, current []byte) bool {
	var a, b anypb.Any
	return proto.Unmarshal(former, &a) == nil && proto.Unmarshal(current, &b) == nil &&
		slices.Equal(a.GetValue(), b.GetValue()) && c.Renamed(string(a.MessageName()), string(b.MessageName()))
}
