package entitykind

import (
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

var forgetType = string(proto.MessageName(&pb.Forget{}))

// ReplayRecord passes the samples of an entity's applied record to a replay. After an error, the replay is invalid.
func ReplayRecord(r *aggregate.Replay, messageType string, payload, value []byte) (err error) {
	switch messageType {
	case app.EventType, app.RecheckType:
		routing := &pb.Routing{}
		err = routing.UnmarshalVT(value)
		r.Add(routing.Own)
	case app.RetractEventType:
		e := &pb.RetractEvent{}
		err = e.UnmarshalVT(payload)
		r.Add(e.Own)
	case app.UpdateType:
		u := &pb.Update{}
		err = u.UnmarshalVT(payload)
		r.Add(u.Samples)
	case app.CombinedType:
		c := &pb.Combined{}
		err = c.UnmarshalVT(payload)
		if err == nil {
			r.Merge(c.Series)
		}
	case forgetType:
		f := &pb.Forget{}
		err = f.UnmarshalVT(payload)
		r.Forget(f.Samples)
	}
	return err
}
