package entities

import (
	"context"
	"maps"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/entitykind"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// RecordID names a record in the history of an entity.
type RecordID struct {
	Owner string
	Seq   uint64
}

// RowLabelID returns the id under which the label with an index in a record is retracted.
func (id RecordID) RowLabelID(index int) RecordID {
	return RecordID{Owner: id.Owner, Seq: entitykind.RowLabelSeq(id.Seq, index)}
}

// FirstRetraction returns the journal time at which an app's first retraction started, or 0.
func FirstRetraction(ctx context.Context, g *shardcall.Grains, name string) (int64, error) {
	marker := &pb.Deleted{}
	err := g.Get(ctx, app.FirstRetractionGrain(name), marker)
	return marker.Time, err
}

var retractedMethod = shardcall.NewPeek("granary.entity.v1/Retracted",
	func(p actors.Peeker, req *pb.RetractedRequest) (*pb.RetractedResponse, error) {
		res := &pb.RetractedResponse{}
		matches := entitykind.Retracted
		if req.KeepsId {
			matches = entitykind.KeepsID
		}
		var owner *pb.Entity
		for i, key := range req.Keys {
			if i == 0 || key != req.Keys[i-1] {
				state, _, _, err := p.State(app.EntityKind, key)
				if err != nil {
					return nil, err
				}
				owner = state.(*pb.Entity)
			}
			res.Retracted = append(res.Retracted, matches(owner, req.Seqs[i]))
		}
		return res, nil
	})

// Retracted returns those among some records whose events are retracted.
func Retracted(ctx context.Context, g *shardcall.Grains, ids []RecordID) (map[RecordID]bool, error) {
	return pollOwners(ctx, g, ids, false)
}

// KeptIDs returns those among some records whose events are retracted, but whose ids are still taken.
func KeptIDs(ctx context.Context, g *shardcall.Grains, ids []RecordID) (map[RecordID]bool, error) {
	return pollOwners(ctx, g, ids, true)
}

// pollOwners takes keepsID as in [pb.RetractedRequest].
func pollOwners(ctx context.Context, g *shardcall.Grains, ids []RecordID, keepsID bool,
) (retracted map[RecordID]bool, err error) {
	// The last attempt's error says more than that of the timeout.
	_ = g.Poll(ctx, func() (bool, error) {
		retracted, err = askOwners(ctx, g, ids, keepsID)
		return true, err
	})
	return retracted, err
}

func askOwners(ctx context.Context, g *shardcall.Grains, ids []RecordID, keepsID bool) (map[RecordID]bool, error) {
	seqs, retracted := map[string][]uint64{}, map[RecordID]bool{}
	for _, id := range ids {
		seqs[id.Owner] = append(seqs[id.Owner], id.Seq)
	}
	for _, group := range g.GroupByShard(app.EntityKind, slices.Sorted(maps.Keys(seqs))) {
		for owners := range slices.Chunk(group.Keys, shardcall.PeekKeys) {
			req := &pb.RetractedRequest{KeepsId: keepsID}
			for _, owner := range owners {
				req.Keys = append(req.Keys, slices.Repeat([]string{owner}, len(seqs[owner]))...)
				req.Seqs = append(req.Seqs, seqs[owner]...)
			}
			res, err := retractedMethod.OnShard(ctx, g.Caller, group.Shard, req)
			if err != nil {
				return nil, err
			}
			for i, is := range res.Retracted {
				if is {
					retracted[RecordID{req.Keys[i], req.Seqs[i]}] = true
				}
			}
		}
	}
	return retracted, nil
}
