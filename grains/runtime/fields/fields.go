// Package fields compares the messages of a kind in this binary with those that a cluster has recorded
// (docs/adr/0055). Protobuf itself skips a field that it does not know or that has another type, so such a change would
// lose data without an error.
//
// Granary's own messages are left out: kind versions and capabilities cover their changes.
package fields

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/granary-dev/granary/grains"
)

// Types of fields. The others also have their names in protobuf.
const typeMessage, typeEnum, typeValue = "message", "enum", "value"

// Marks in the stored form of a field.
const repeated, removed = "*", "-"

// stateRole names the root that is the state. An event's role is its full name, and its value's adds valueRole.
const stateRole, valueRole = "(state)", "(value)"

// field is a field of a message or a value of an enum. Without a parent it is a root: a message that a kind stores,
// with its role as the name.
type field struct {
	parent string
	number int32
	name   string
	typ    string
	// of is the full name of the field's message or enum.
	of string
	// label is repeated, the name of a oneof, or empty.
	label   string
	removed bool
}

// encode returns the stored form, which parse reads.
func (f field) encode() string {
	parts := []string{f.parent, strconv.Itoa(int(f.number)), f.name, f.typ, f.of, f.label}
	if f.removed {
		parts = append(parts, removed)
	}
	return strings.Join(parts, " ")
}

func (f field) String() string {
	if f.typ == typeValue {
		return fmt.Sprintf("value %d (%s) of %s", f.number, f.name, f.parent)
	}
	return fmt.Sprintf("field %d (%s) of %s", f.number, f.name, f.parent)
}

// schema has fields by their parent.
type schema map[string][]field

// parse skips what it cannot read, which a later release may have written.
func parse(encoded []string) schema {
	s := schema{}
	for _, text := range encoded {
		p := strings.Split(text, " ")
		if len(p) < 6 {
			continue
		}
		number, err := strconv.ParseInt(p[1], 10, 32)
		if err == nil {
			s.add(field{p[0], int32(number), p[2], p[3], p[4], p[5], slices.Contains(p[6:], removed)})
		}
	}
	return s
}

func (s schema) add(f field) { s[f.parent] = append(s[f.parent], f) }

func (s schema) encode() (encoded []string) {
	for _, fields := range s {
		for _, f := range fields {
			encoded = append(encoded, f.encode())
		}
	}
	slices.Sort(encoded)
	return encoded
}

func (s schema) find(parent string, match func(field) bool) (field, bool) {
	i := slices.IndexFunc(s[parent], match)
	if i < 0 {
		return field{}, false
	}
	return s[parent][i], true
}

func (s schema) numbered(parent string, number int32) (field, bool) {
	return s.find(parent, func(f field) bool { return f.number == number })
}

func (s schema) named(parent, name string) (field, bool) {
	return s.find(parent, func(f field) bool { return f.name == name })
}

// Merge returns the current fields of a kind, and those that it had earlier marked as removed. Stored data may still
// have them. Without current fields, it returns the earlier ones.
func Merge(earlier, current []string) []string {
	if len(current) == 0 {
		return earlier
	}
	merged, now := parse(current), parse(current)
	for parent, fields := range parse(earlier) {
		for _, f := range fields {
			_, kept := now.numbered(parent, f.number)
			if parent == "" {
				_, kept = now.named(parent, f.name)
			}
			if !kept {
				f.removed = true
				merged.add(f)
			}
		}
	}
	return merged.encode()
}

// Kind has the messages of one kind in this binary. It is immutable.
type Kind struct {
	name   string
	schema schema
	// events has the full name of each event by that name and its former ones. roles has the present and former
	// roles of each root.
	events      map[string]string
	roles       map[string][]string
	descriptors map[string]protoreflect.Descriptor
	encoded     []string
}

// Of collects the state, events and journaled values of every version of a kind. It returns nil if all are Granary's.
func Of(kind *grains.Definition) *Kind {
	k := &Kind{name: kind.Name, schema: schema{}, events: map[string]string{}, roles: map[string][]string{},
		descriptors: map[string]protoreflect.Descriptor{}}
	k.addRoot(kind.StateDescriptor(), stateRole)
	for _, version := range kind.Versions() {
		for _, e := range version.Events() {
			k.addEvent(e)
		}
	}
	if len(k.schema) == 0 {
		return nil
	}
	k.encoded = k.schema.encode()
	return k
}

// Encoded returns the kind's fields in their stored form, sorted. The caller must not modify them.
func (k *Kind) Encoded() []string { return k.encoded }

func (k *Kind) addEvent(e *grains.EventType) {
	var valueRoles []string
	for _, name := range e.Names() {
		k.events[name] = e.Name
		valueRoles = append(valueRoles, name+valueRole)
	}
	k.addRoot(e.Descriptor(), e.Names()...)
	value, err := protoregistry.GlobalTypes.FindMessageByName(protoreflect.FullName(e.ValueType()))
	if err == nil {
		k.addRoot(value.Descriptor(), valueRoles...)
	}
}

func (k *Kind) addRoot(d protoreflect.MessageDescriptor, roles ...string) {
	if k.roles[roles[0]] == nil && !BuiltIn(string(d.FullName())) {
		k.roles[roles[0]] = roles
		k.schema.add(field{name: roles[0], typ: typeMessage, of: k.addType(d)})
	}
}

// addType adds the fields of a message or the values of an enum, and returns its name.
func (k *Kind) addType(d protoreflect.Descriptor) string {
	name := string(d.FullName())
	if k.descriptors[name] != nil || BuiltIn(name) {
		return name
	}
	k.descriptors[name] = d
	switch d := d.(type) {
	case protoreflect.MessageDescriptor:
		for i := range d.Fields().Len() {
			k.addField(name, d.Fields().Get(i))
		}
	case protoreflect.EnumDescriptor:
		for i := range d.Values().Len() {
			v := d.Values().Get(i)
			k.schema.add(field{parent: name, number: int32(v.Number()), name: string(v.Name()), typ: typeValue})
		}
	}
	return name
}

func (k *Kind) addField(parent string, d protoreflect.FieldDescriptor) {
	f := field{parent: parent, number: int32(d.Number()), name: string(d.Name()), typ: d.Kind().String()}
	switch oneof := d.ContainingOneof(); {
	case d.Cardinality() == protoreflect.Repeated:
		f.label = repeated
	case oneof != nil && !oneof.IsSynthetic():
		f.label = string(oneof.Name())
	}
	switch {
	case d.Message() != nil:
		f.of = k.addType(d.Message())
	case d.Enum() != nil:
		f.of = k.addType(d.Enum())
	}
	k.schema.add(f)
}

// reserves reports whether a message or enum of this binary declares a number as reserved.
func (k *Kind) reserves(parent string, number int32) bool {
	switch d := k.descriptors[parent].(type) {
	case protoreflect.MessageDescriptor:
		return d.ReservedRanges().Has(protoreflect.FieldNumber(number))
	case protoreflect.EnumDescriptor:
		return d.ReservedRanges().Has(protoreflect.EnumNumber(number))
	}
	return false
}

// BuiltIn reports whether a message or enum is Granary's own.
func BuiltIn(fullName string) bool { return strings.HasPrefix(fullName, "granary.") }
