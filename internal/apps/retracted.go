package apps

import (
	"context"
	"maps"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/internal/base/clusterversion"
	"github.com/granary-dev/granary/internal/cluster/shardcall"
	"github.com/granary-dev/granary/internal/kinds/app"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// RecordID names a record in the history of an entity.
type RecordID struct {
	Owner string
	Seq   uint64
}

// FirstRetraction returns the journal time at which an app's first retraction started, or 0.
func (s *Service) FirstRetraction(ctx context.Context, name string) (int64, error) {
	marker := &pb.Deleted{}
	err := s.Grains.Get(ctx, app.FirstRetractionGrain(name), marker)
	return marker.Time, err
}

// announceRetractions must precede the read of the app from which a retraction is computed.
func (s *Service) announceRetractions(ctx context.Context, name string) error {
	first, err := s.FirstRetraction(ctx, name)
	if err == nil && first == 0 {
		_, err = s.commitToAll(ctx, &pb.Deletion{}, app.FirstRetractionGrain(name))
	}
	return err
}

var retractedMethod = shardcall.NewPeek("granary.entity.v1/Retracted",
	func(p actors.Peeker, req *pb.RetractedRequest) (*pb.RetractedResponse, error) {
		if !p.Supports(clusterversion.LongIDs) { // an undo could not free its ids
			return nil, actors.Fail(actors.Unavailable, "retractions need every node to be upgraded")
		}
		res := &pb.RetractedResponse{}
		matches := app.Retracted
		if req.KeepsId {
			matches = app.KeepsID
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

// Retracted returns those among some records whose events are retracted. It needs capability.Retraction.
func (s *Service) Retracted(ctx context.Context, ids []RecordID) (map[RecordID]bool, error) {
	return s.pollOwners(ctx, ids, false)
}

// pollOwners takes keepsID as in [pb.RetractedRequest].
func (s *Service) pollOwners(ctx context.Context, ids []RecordID, keepsID bool,
) (retracted map[RecordID]bool, err error) {
	// The last attempt's error says more than that of the timeout.
	_ = s.poll(ctx, func() (bool, error) {
		retracted, err = s.askOwners(ctx, ids, keepsID)
		return true, err
	})
	return retracted, err
}

func (s *Service) askOwners(ctx context.Context, ids []RecordID, keepsID bool) (map[RecordID]bool, error) {
	seqs, retracted := map[string][]uint64{}, map[RecordID]bool{}
	for _, id := range ids {
		seqs[id.Owner] = append(seqs[id.Owner], id.Seq)
	}
	for _, g := range groupByShard(&s.Grains, app.EntityKind, slices.Sorted(maps.Keys(seqs))) {
		for owners := range slices.Chunk(g.keys, peekKeys) {
			req := &pb.RetractedRequest{KeepsId: keepsID}
			for _, owner := range owners {
				req.Keys = append(req.Keys, slices.Repeat([]string{owner}, len(seqs[owner]))...)
				req.Seqs = append(req.Seqs, seqs[owner]...)
			}
			res, err := retractedMethod.OnShard(ctx, s.Grains.Caller, g.shard, req)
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
