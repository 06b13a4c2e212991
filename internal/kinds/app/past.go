package app

import (
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/internal/kinds/app/aggregate"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Full names of the messages in an entity's records.
var (
	EventType    = string(proto.MessageName(&pb.Event{}))
	RecheckType  = string(proto.MessageName(&pb.Recheck{}))
	UpdateType   = string(proto.MessageName(&pb.Update{}))
	CombinedType = string(proto.MessageName(&pb.Combined{}))
	forgetType   = string(proto.MessageName(&pb.Forget{}))
)

// ReplayUntil adds the samples of an entity's applied record to a state, except those after an event time. A
// label without a time counts up to arrived, if that is later.
func ReplayUntil(s *pb.Entity, until, arrived int64, messageType string, payload, value []byte) (err error) {
	u := &pb.Update{}
	switch messageType {
	case EventType, RecheckType:
		routing := &pb.Routing{}
		err = routing.UnmarshalVT(value)
		u.Samples = routing.Own
	case UpdateType:
		err = u.UnmarshalVT(payload)
	case CombinedType:
		c := &pb.Combined{}
		if err = c.UnmarshalVT(payload); err == nil {
			aggregate.Of(s).Merge(c.Series, until)
		}
	case forgetType:
		f := &pb.Forget{}
		err = f.UnmarshalVT(payload)
		if err == nil {
			aggregate.Forget(s, f.Samples, until)
		}
	}
	if err != nil {
		return err
	}
	aggregate.Samples(u, func(series uint32, sample aggregate.Sample) {
		aggregate.Of(s).AddUntil(until, max(until, arrived), series, sample)
	})
	return nil
}
