package importer

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// setHistory sets the field history of a charge or label, and reports whether the event is one.
func setHistory(e *granaryv1.Event, history bool) bool {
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
	r.Set(r.Descriptor().Fields().ByName("history"), protoreflect.ValueOfBool(history))
	payload, _ := m.MarshalVT() // cannot fail for a flat message
	e.Payload = &granaryv1.Event_Protobuf{Protobuf: payload}
	return true
}

// resolveConflicts replaces each id conflict with the outcome of the first attempt. History is not part of an event's
// id, so that a row counts once either way; a killed run may therefore have sent the same id with the other value.
func (o Options) resolveConflicts(ctx context.Context, events []*granaryv1.Event, results []*granaryv1.Result) error {
	var resend []*granaryv1.Event
	var indexes []int
	for i, r := range results {
		if codes.Code(r.GetStatus().GetCode()) == codes.AlreadyExists && setHistory(events[i], !o.History) {
			resend, indexes = append(resend, events[i]), append(indexes, i)
		}
	}
	first := make([]*granaryv1.Result, len(resend))
	err := o.publish(ctx, resend, first)
	for i, index := range indexes {
		results[index] = first[i]
	}
	return err
}
