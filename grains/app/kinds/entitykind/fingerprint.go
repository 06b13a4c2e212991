package entitykind

import (
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// fingerprint ignores the fields that say by which route an event came.
func fingerprint(message proto.Message) uint64 {
	e, ok := message.(*pb.Event)
	if !ok {
		return 0
	}
	if e.Mark != nil { // a backfill that resumes may compute other values, of which the first count
		return e.Mark.Seq
	}
	return plan.Fingerprint(e.Type, e.Json)
}
