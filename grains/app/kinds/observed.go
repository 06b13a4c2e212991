package kinds

import (
	"math"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/internal/entry"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

var advanceType, applyType = string(proto.MessageName(&pb.Advance{})), string(proto.MessageName(&pb.Apply{}))

var installListType = string(proto.MessageName(&pb.InstallList{}))

// Observed returns the ends of the entries that a consistent cut of the journals must contain with a record: those
// that a part had read, and those that stored the models of a version or the rows of a list.
func Observed(r *entry.Record) (ends []entry.Position, err error) {
	var entries []*pb.EntryRef
	if r.Kind == app.BackfillKind && r.Event == advanceType {
		var e pb.Advance
		if err = e.UnmarshalVTUnsafe(r.Payload); e.Index != 0 {
			entries = []*pb.EntryRef{{Shard: e.Shard, Index: e.Index}}
		}
	} else if r.Kind == app.RegistryKind && r.Event == applyType {
		var e pb.Apply
		err = e.UnmarshalVTUnsafe(r.Payload)
		entries = e.Models
	} else if r.Kind == app.ListsKind && r.Event == installListType {
		var e pb.InstallList
		err = e.UnmarshalVTUnsafe(r.Payload)
		entries = e.Entries
	}
	for _, e := range entries {
		ends = append(ends, entry.Position{Lineage: e.Shard, Index: e.Index, Ordinal: math.MaxUint32})
	}
	return ends, err
}
