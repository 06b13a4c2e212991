package broker

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// members are those of a JSON object.
type members map[string]json.RawMessage

// parseMembers returns none unless the text is an object.
func parseMembers(text []byte) members {
	var m members
	if json.Unmarshal(text, &m) != nil || m == nil {
		return members{}
	}
	return m
}

// set makes a number that JSON lacks null.
func (m members) set(name string, value any) { m[name], _ = json.Marshal(value) }

// find returns the member for a field.
func (m members) find(f protoreflect.FieldDescriptor) (json.RawMessage, bool) {
	if value, ok := m[string(f.Name())]; ok {
		return value, true
	}
	value, ok := m[f.JSONName()]
	return value, ok
}

// matchesAny reports whether one of some fields has a member.
func (m members) matchesAny(fields protoreflect.FieldDescriptors) bool {
	for i := range fields.Len() {
		if _, ok := m.find(fields.Get(i)); ok {
			return true
		}
	}
	return false
}

// addNames adds a member without a value for each field.
func (m members) addNames(fields protoreflect.FieldDescriptors) {
	for i := range fields.Len() {
		m[fields.Get(i).JSONName()] = nil
	}
}

// fill adds a member for each field of an event that has none, from the first source that does.
func (m members) fill(typ *grains.EventType, sources ...members) error {
	fields := typ.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		value, ok := firstOf(sources, f)
		_, filled := m.find(f)
		if filled || !ok || string(value) == "null" {
			continue
		}
		value, ok = valueFor(typ, f, value)
		if !ok || f.ContainingOneof() != nil && m.matchesAny(f.ContainingOneof().Fields()) {
			return fmt.Errorf("the message's value does not fit the field %s", f.Name())
		}
		m[f.JSONName()] = value
	}
	return nil
}

func firstOf(sources []members, f protoreflect.FieldDescriptor) (json.RawMessage, bool) {
	for _, source := range sources {
		if value, ok := source.find(f); ok {
			return value, true
		}
	}
	return nil, false
}

// valueFor reports whether a value fits a field. It lets a number, such as an id, fill a string.
func valueFor(typ *grains.EventType, f protoreflect.FieldDescriptor, value json.RawMessage) (json.RawMessage, bool) {
	if len(value) == 0 {
		return nil, false
	}
	if f.Kind() == protoreflect.StringKind && strings.Contains("-0123456789", string(value[:1])) {
		value, _ = json.Marshal(string(value))
	}
	// The decoder would discard an unknown name of an enum together with the unknown members.
	options := protojson.UnmarshalOptions{DiscardUnknown: f.Enum() == nil, RecursionLimit: intake.MaxNesting}
	return value, options.Unmarshal(fmt.Appendf(nil, "{%q:%s}", f.Name(), value), typ.New()) == nil
}

// payloadAs converts JSON, or a message of another type by its field names. A message must have one of the event's
// fields, unless either has none.
func payloadAs(typ *grains.EventType, d delivery, ignoreUnknown bool) ([]byte, error) {
	if slices.Contains(typ.Names(), d.Type) {
		return d.Data, nil
	}
	fields, offered := typ.Descriptor().Fields(), members{}
	text, err := eventJSON(typ, d, offered)
	if err != nil {
		return nil, err
	}
	event := typ.New()
	options := protojson.UnmarshalOptions{DiscardUnknown: ignoreUnknown || d.Type != "", RecursionLimit: intake.MaxNesting}
	if err := options.Unmarshal(text, event); err != nil {
		return nil, err
	}
	payload, err := typ.Append(nil, event)
	if err != nil || len(payload) > 0 || fields.Len() == 0 {
		return payload, err
	}
	maps.Copy(offered, parseMembers(text))
	if len(offered) > 0 && !offered.matchesAny(fields) {
		return nil, fmt.Errorf("the message has none of the fields %s", fieldNames(fields))
	}
	return payload, nil
}

// eventJSON returns the JSON from which a message fills an event. It adds to offered the members that this JSON lacks
// if they are zero or null.
func eventJSON(typ *grains.EventType, d delivery, offered members) ([]byte, error) {
	text, err := jsonPayload(d.Message)
	if err != nil || d.Type == "" {
		return text, err
	}
	payload, err := typedPayload(d.Message)
	if err != nil {
		return nil, err
	}
	object, sources := members{}, []members(nil)
	switch payload := payload.(type) {
	case *appv1.Decided:
		object, sources = parseMembers(text), decidedMembers(payload, d.declared)
	case *appv1.ActorMessage:
		sources = []members{parseMembers([]byte(payload.Json)), parseMembers(text)}
	default:
		offered.addNames(payload.ProtoReflect().Descriptor().Fields())
		return text, nil
	}
	for _, source := range sources {
		maps.Copy(offered, source)
	}
	if err := object.fill(typ, sources...); err != nil {
		return nil, err
	}
	return json.Marshal(object)
}

// decidedMembers returns what a decision offers besides the fields of its message, in order of precedence. What the app
// has computed comes first, so that a sender cannot replace it. declared may be nil.
func decidedMembers(d *appv1.Decided, declared *plan.Event) []members {
	computed, id := members{}, members{}
	if declared != nil {
		for i, value := range declared.Read(d.Json) {
			computed.set(declared.Fields[i].Name, value)
		}
	}
	features := featuresOf(d.Decision)
	for _, name := range slices.Sorted(maps.Keys(features)) {
		computed.set(fieldNameOf(name), features[name])
	}
	computed.set("outcome", d.Decision.GetOutcome())
	computed.set("rule", d.Decision.GetRule())
	id.set("id", d.Decision.GetId())
	return []members{computed, parseMembers([]byte(d.Json)), id}
}

// fieldNameOf returns the name of the field that takes a feature.
func fieldNameOf(feature string) string { return strings.ReplaceAll(feature, ".", "_") }

func fieldNames(fields protoreflect.FieldDescriptors) string {
	names := make([]string, fields.Len())
	for i := range names {
		names[i] = string(fields.Get(i).Name())
	}
	return strings.Join(names, ", ")
}
