// Package deletionkind has the kind that records which keys of an app were deleted, and when.
package deletionkind

import (
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Kind has the hashes of an app's deleted keys. The grain APP lists the deletions in its history, which must never
// expire. Turns read the grain APP/HASH of one key.
var Kind = grains.Kind[*pb.Deleted]{
	Name: app.DeletionsKind, Version: 2, Doc: "The hashes of an app's deleted keys.",
	Handlers: grains.Handlers[*pb.Deleted]{grains.On(stampDeletion), grains.On(keepRetractions), grains.On(noteKept)},
	Earlier:  []grains.Logic[*pb.Deleted]{{Version: 1, Handlers: grains.Handlers[*pb.Deleted]{grains.On(stampDeletion)}}},
}

func stampDeletion(t *grains.Turn, s *pb.Deleted, _ *pb.Deletion) error {
	s.Time = t.Now().UnixMicro()
	return nil
}

// keepRetractions only journals its event, for the readers of history.
func keepRetractions(*grains.Turn, *pb.Deleted, *pb.ErasedRetractions) error { return nil }

// noteKept only journals its event, for a repeated deletion.
func noteKept(*grains.Turn, *pb.Deleted, *pb.KeptEvents) error { return nil }
