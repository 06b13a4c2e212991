package importer

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// setFlag sets a bool field of a charge or label, and reports whether the event is one with that field.
func setFlag(e *granaryv1.Event, name protoreflect.Name, value bool) bool {
	var m interface {
		proto.Message
		UnmarshalVT([]byte) error
		MarshalVT() ([]byte, error)
	}
	switch e.GetType() {
	case "granary.account.v1.Charged":
		m = &accountv1.Charged{}
	case "granary.account.v1.Labelled":
		m = &accountv1.Labelled{}
	default:
		return false
	}
	if m.UnmarshalVT(e.GetProtobuf()) != nil {
		return false
	}
	r := m.ProtoReflect()
	field := r.Descriptor().Fields().ByName(name)
	if field == nil {
		return false
	}
	r.Set(field, protoreflect.ValueOfBool(value))
	payload, _ := m.MarshalVT() // cannot fail for a flat message
	e.Payload = &granaryv1.Event_Protobuf{Protobuf: payload}
	return true
}

// resolveConflicts replaces each id conflict with the outcome of the first attempt. History is not part of an event's
// id, so that a row counts once either way; a killed run may therefore have sent the same id with the other value. A
// run of an earlier release has also left out imported.
func (o Options) resolveConflicts(ctx context.Context, events []*granaryv1.Event, results []*granaryv1.Result) error {
	changes := []struct {
		name  protoreflect.Name
		value bool
	}{{"history", !o.History}, {"imported", false}, {"history", o.History}}
	for _, change := range changes {
		var resend []*granaryv1.Event
		var indexes []int
		for i, r := range results {
			if codes.Code(r.GetStatus().GetCode()) != codes.AlreadyExists {
				continue
			}
			changed := setFlag(events[i], change.name, change.value)
			if changed {
				resend, indexes = append(resend, events[i]), append(indexes, i)
			}
		}
		first := make([]*granaryv1.Result, len(resend))
		err := o.publish(ctx, resend, first)
		if err != nil {
			return err
		}
		for i, index := range indexes {
			results[index] = first[i]
		}
	}
	return nil
}
