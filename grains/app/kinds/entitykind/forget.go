package entitykind

import (
	"math"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// retract moves the owner's cursor and sends in one turn, because a repeated Forget would take an equal value of
// another owner.
func retract(t *grains.Turn, s *pb.Entity, e *pb.Retract) error {
	if s.Born == 0 { // another deletion has finished
		t.Delete()
		return nil
	}
	if s.Born != e.Born || s.Retracted != e.From {
		return grains.Reject("another deletion has advanced the owner")
	}
	for _, d := range e.Deliveries {
		t.Send(app.EntityGrain(d.Key), &pb.Forget{Samples: d.Update.GetSamples()})
	}
	s.Retracted = e.Next
	return nil
}

func forget(t *grains.Turn, s *pb.Entity, e *pb.Forget) error {
	if s.Born == 0 { // the event must not create the entity
		t.Delete()
		return nil
	}
	if err := aggregate.Unpack(s); err != nil {
		return err
	}
	aggregate.Forget(s, e.Samples, math.MaxInt64)
	aggregate.Change(s, true, nil, nil, nil) // packs it again
	if s.LastRemoval != 0 {                  // a running replay has missed this turn
		s.LastRemoval = t.Seq()
	}
	return nil
}
