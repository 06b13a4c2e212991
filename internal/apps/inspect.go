package apps

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/internal/cluster/shardcall"
	"github.com/granary-dev/granary/internal/kinds/app"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// peekKeys bounds the states that one call loads, because its shard runs no turn meanwhile.
const peekKeys = 256

var inspectMethod = shardcall.NewPeek("granary.entity.v1/Inspect",
	func(p actors.Peeker, req *pb.InspectRequest) (*pb.InspectResponse, error) {
		res := &pb.InspectResponse{}
		for _, key := range req.Keys {
			state, _, _, err := p.State(app.EntityKind, key)
			if err != nil {
				return nil, err
			}
			e := state.(*pb.Entity)
			res.Entities = append(res.Entities, &pb.Entity{Born: e.Born, Rechecks: e.Rechecks})
		}
		return res, nil
	})

// inspect sets each grain key's value to the fields of its state that [pb.InspectResponse] has.
func (s *Service) inspect(ctx context.Context, entities map[string]*pb.Entity) error {
	for _, g := range s.groupByShard(slices.Sorted(maps.Keys(entities))) {
		for keys := range slices.Chunk(g.keys, peekKeys) {
			res, err := inspectMethod.OnShard(ctx, s.Grains.Caller, g.shard, &pb.InspectRequest{Keys: keys})
			if err != nil {
				return err
			}
			for i, key := range keys {
				entities[key] = res.Entities[i]
			}
		}
	}
	return nil
}

// shardKeys is the grain keys of some entities in one shard.
type shardKeys struct {
	shard uint64
	keys  []string
}

// groupByShard returns the groups in order of their shards.
func (s *Service) groupByShard(keys []string) (groups []shardKeys) {
	table := s.Grains.Table()
	for _, key := range keys {
		shard := table.Shard("", app.EntityKind, key)
		i, found := slices.BinarySearchFunc(groups, shard, func(g shardKeys, shard uint64) int {
			return cmp.Compare(g.shard, shard)
		})
		if !found {
			groups = slices.Insert(groups, i, shardKeys{shard: shard})
		}
		groups[i].keys = append(groups[i].keys, key)
	}
	return groups
}
