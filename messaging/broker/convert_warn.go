package broker

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/granary-dev/granary/grains/app"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// examples has a value of each type that fits as few fields as any.
var examples = map[appv1.Type]any{appv1.Type_TYPE_STRING: "text", appv1.Type_TYPE_INT: 1, appv1.Type_TYPE_DOUBLE: 0.5,
	appv1.Type_TYPE_BOOL: true, appv1.Type_TYPE_TIME: "2026-01-01T00:00:00Z"}

// sinkWarnings takes valid settings. It refuses nothing, because an app can change, and its events can have undeclared
// members.
func (b *Broker) sinkWarnings(ctx context.Context, s *pb.Subscription) []string {
	sink := s.GetKind()
	kind, ok := b.catalog.Kind(sink.GetKind())
	if !ok {
		return nil
	}
	typ, ok := kind.Event(sink.Type)
	if !ok {
		return nil
	}
	const counted = "granary subscription show counts such messages as mismatches"
	fields, known := typ.Descriptor().Fields(), b.knownMembers(ctx, s)
	if known == nil || fields.Len() == 0 {
		return nil
	}
	if !known.matchesAny(fields) {
		return []string{fmt.Sprintf("%s declares none of the fields of %s (%s), so its events may be empty; %s", s.Stream,
			typ.Name, fieldNames(fields), counted)}
	}
	var warnings []string
	for i := range fields.Len() {
		f := fields.Get(i)
		value, _ := known.find(f)
		parsesText := slices.Contains([]protoreflect.Kind{protoreflect.EnumKind, protoreflect.MessageKind}, f.Kind())
		if len(value) == 0 || parsesText && value[0] == '"' {
			continue
		}
		if _, fits := valueFor(typ, f, value); !fits {
			warnings = append(warnings, fmt.Sprintf("%s has another type for the field %s of %s, which stays empty where the "+
				"value does not fit; %s", s.Stream, f.Name(), typ.Name, counted))
		}
	}
	return warnings
}

// knownMembers returns the names that a subscription's messages offer, or nil if they cannot be known in advance. Some
// have one of the examples as their value.
func (b *Broker) knownMembers(ctx context.Context, s *pb.Subscription) members {
	known := members{}
	if stream, _ := SplitStream(s.Stream); stream == app.LabelStream {
		known.addNames((&appv1.Labelled{}).ProtoReflect().Descriptor().Fields())
		return known
	} else if DecidingApp(s) == "" {
		return nil
	}
	events, err := b.Apps.DecidedEvents(ctx, DecidingApp(s))
	if err != nil {
		return nil
	}
	for _, source := range decidedMembers(&appv1.Decided{}, nil) {
		maps.Copy(known, source)
	}
	for _, event := range events {
		for i, column := range event.Columns {
			if !s.Features && i >= len(event.Fields) {
				continue
			}
			name := fieldNameOf(column.Name)
			known[name] = nil
			if example, ok := examples[column.Type]; ok && !column.List {
				known.set(name, example)
			}
		}
	}
	known.addNames((&appv1.Decided{}).ProtoReflect().Descriptor().Fields())
	return known
}
