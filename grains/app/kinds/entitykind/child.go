package entitykind

import (
	"github.com/granary-dev/granary/grains"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// lostParent reports whether the parent of a line or a timer's event was removed while that was on its way.
func lostParent(owner *pb.Entity, e *pb.Event) bool {
	deletedSince := func(arrived int64) bool { return owner.Born == 0 || owner.Born > arrived }
	if p := e.GetCause().GetParent(); p != nil {
		return deletedSince(p.Arrived) || Retracted(owner, p.Seq)
	}
	return e.GetLine() != nil && deletedSince(e.Line.Arrived)
}

// dropChild leaves no record in a deleted owner.
func dropChild(t *grains.Turn, s *pb.Entity) error {
	if s.Born != 0 {
		return grains.Reject("its parent was retracted, or deleted with its owner")
	}
	t.Delete()
	return nil
}
