package broker

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/granary-dev/granary/gateway/intake"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/kinds/app"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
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

// fill adds a member for each field that has none, from the first source that does.
func (m members) fill(fields protoreflect.FieldDescriptors, sources ...members) error {
	for i := range fields.Len() {
		f := fields.Get(i)
		for _, source := range sources {
			_, filled := m.find(f)
			value, ok := source.find(f)
			if filled || !ok {
				continue
			}
			value, err := valueFor(f, value)
			if err != nil {
				return err
			}
			m[f.JSONName()] = value
		}
	}
	return nil
}

// valueFor lets a number, such as an id, fill a string. It refuses an unknown name of an enum, which the decoder would
// discard.
func valueFor(f protoreflect.FieldDescriptor, value json.RawMessage) (json.RawMessage, error) {
	var name *protoreflect.Name
	switch {
	case len(value) == 0:
	case f.Kind() == protoreflect.StringKind && strings.Contains("-0123456789", string(value[:1])):
		return json.Marshal(string(value))
	case f.Enum() != nil && json.Unmarshal(value, &name) == nil && name != nil && f.Enum().Values().ByName(*name) == nil:
		return nil, fmt.Errorf("%s: the enum %s has no value %s", f.Name(), f.Enum().Name(), value)
	}
	return value, nil
}

// payloadAs converts JSON, or a message of another type by its field names.
func payloadAs(typ *grains.EventType, d delivery, ignoreUnknown, allowEmpty bool) ([]byte, error) {
	if slices.Contains(typ.Names(), d.Type) {
		return d.Data, nil
	}
	fields, offered := typ.Descriptor().Fields(), members{}
	text, err := eventJSON(fields, d, offered)
	if err != nil {
		return nil, err
	}
	event := typ.New()
	options := protojson.UnmarshalOptions{DiscardUnknown: ignoreUnknown || d.Type != "", RecursionLimit: intake.MaxNesting}
	if err := options.Unmarshal(text, event); err != nil {
		return nil, err
	}
	payload, err := typ.Append(nil, event)
	if err != nil || len(payload) > 0 || allowEmpty || fields.Len() == 0 {
		return payload, err
	}
	maps.Copy(offered, parseMembers(text))
	if len(offered) > 0 && !offered.matchesAny(fields) {
		return nil, fmt.Errorf("it has none of the fields %s; --allow-empty would deliver it", fieldNames(fields))
	}
	return payload, nil
}

// eventJSON returns the JSON from which a message fills some fields. It adds to omitted the members that this JSON
// leaves out when they are zero.
func eventJSON(fields protoreflect.FieldDescriptors, d delivery, omitted members) ([]byte, error) {
	text, err := jsonPayload(d.Message)
	if err != nil || d.Type == "" {
		return text, err
	}
	payload, err := typedPayload(d.Message)
	if err != nil {
		return nil, err
	}
	var object members
	switch payload := payload.(type) {
	case *appv1.Decided:
		object = parseMembers(text)
		err = object.fill(fields, decidedMembers(payload, d.declared)...)
	case *appv1.ActorMessage:
		object = members{}
		err = object.fill(fields, parseMembers([]byte(payload.Json)), parseMembers(text))
		omitted["value"] = nil
	default:
		omitted.addNames(payload.ProtoReflect().Descriptor().Fields())
		return text, nil
	}
	if err != nil {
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

// sinkWarnings takes valid settings. It refuses nothing, because an app can change, and its events can have undeclared
// members.
func (b *Broker) sinkWarnings(ctx context.Context, s *pb.Subscription) []string {
	sink := s.GetKind()
	kind, ok := b.catalog.Kind(sink.GetKind())
	if !ok || sink.AllowEmpty {
		return nil
	}
	typ, ok := kind.Event(sink.Type)
	if !ok {
		return nil
	}
	fields, known := typ.Descriptor().Fields(), b.knownMembers(ctx, s)
	if known == nil || fields.Len() == 0 || known.matchesAny(fields) {
		return nil
	}
	return []string{fmt.Sprintf("%s declares none of the fields of %s (%s), and a message without them goes to %s; "+
		"rename a field, or deliver empty events with --allow-empty", s.Stream, typ.Name, fieldNames(fields),
		s.DeadLetterTopic)}
}

// knownMembers returns the names that a subscription's messages offer, or nil if they cannot be known in advance.
func (b *Broker) knownMembers(ctx context.Context, s *pb.Subscription) members {
	if stream, _ := SplitStream(s.Stream); stream == app.LabelStream {
		known := members{}
		known.addNames((&appv1.Labelled{}).ProtoReflect().Descriptor().Fields())
		return known
	} else if DecidingApp(s) == "" {
		return nil
	}
	events, err := b.Apps.DecidedEvents(ctx, DecidingApp(s))
	if err != nil {
		return nil
	}
	known := members{}
	known.addNames((&appv1.Decided{}).ProtoReflect().Descriptor().Fields())
	for _, source := range decidedMembers(&appv1.Decided{}, nil) {
		maps.Copy(known, source)
	}
	for _, event := range events {
		for i, column := range event.Columns {
			if s.Features || i < len(event.Fields) {
				known[fieldNameOf(column.Name)] = nil
			}
		}
	}
	return known
}
