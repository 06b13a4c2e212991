package rank

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/ranking"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

var copyMethod = shardcall.NewPeek("granary.entity.v1/Copy",
	func(p actors.Peeker, req *pb.CopyRequest) (*pb.CopyResponse, error) {
		res := &pb.CopyResponse{}
		for _, key := range req.Keys {
			state, _, last, err := p.State(app.EntityKind, key)
			if err != nil {
				return nil, err
			}
			at := req.At
			if req.Now {
				at = max(at, last)
			}
			aggregate.Read(state.(*pb.Entity), nil, func(e *pb.Entity) { res.Values = appendCopy(res.Values, e, req, at) })
		}
		return res, nil
	})

// deletedMethod returns the keys of those grains of [app.DeletionRef] that have a deletion.
var deletedMethod = shardcall.NewPeek("granary.entity.v1/Deleted",
	func(p actors.Peeker, req *pb.InspectRequest) (*pb.InspectRequest, error) {
		res := &pb.InspectRequest{}
		for _, key := range req.Keys {
			state, _, _, err := p.State(app.DeletionsKind, key)
			if err != nil {
				return nil, err
			}
			if state.(*pb.Deleted).Time != 0 {
				res.Keys = append(res.Keys, key)
			}
		}
		return res, nil
	})

func appendCopy(data []byte, e *pb.Entity, req *pb.CopyRequest, at int64) []byte {
	exists := slices.ContainsFunc(e.Series, func(s *pb.Series) bool {
		return !slices.Contains(req.Passive, s.Id) && !aggregate.OnlyPaired(s)
	})
	data = append(data, byte(protowire.EncodeBool(exists)))
	return eval.AppendFeatures(data, e, req.Queries, at, eval.Live)
}

// scatter starts a call for each shard's part of some keys. The result yields the parts, with nil for a failed call.
func scatter[Req, Res any](r *rankStore, m shardcall.Method[Req, Res], kind string, keys []string,
	request func(keys []string) *Req,
) iter.Seq2[[]string, *Res] {
	type call struct {
		shardcall.ShardKeys
		wait func(context.Context) (*Res, error)
	}
	var calls []call
	started := r.Grains.Clock.Now()
	for _, g := range r.Grains.GroupByShard(kind, keys) {
		for part := range slices.Chunk(g.Keys, shardcall.PeekKeys) {
			wait := m.Start(r.Grains.Caller, g.Shard, request(part))
			calls = append(calls, call{shardcall.ShardKeys{Shard: g.Shard, Keys: part}, wait})
		}
	}
	return func(yield func([]string, *Res) bool) {
		for _, c := range calls {
			var res *Res
			wait := func(ctx context.Context) (err error) {
				res, err = c.wait(ctx)
				return err
			}
			if slices.Contains(c.Keys, r.owner) {
				r.err = cmp.Or(r.err, wait(r.ctx))
			} else {
				_ = r.await(c.Shard, started, wait) // the ranking reports the entity as unavailable
			}
			if !yield(c.Keys, res) {
				return
			}
		}
	}
}

// startCopies returns a function that waits for the copies of some grain keys. Those of failed shards are missing.
func (r *rankStore) startCopies(v *plan.View, keys []string) func() map[string]*ranking.Copy {
	responses := scatter(r, copyMethod, app.EntityKind, keys, func(keys []string) *pb.CopyRequest {
		return &pb.CopyRequest{Keys: keys, Queries: v.Features, At: r.at, Now: r.now, Passive: v.Passive}
	})
	return func() map[string]*ranking.Copy {
		copies := make(map[string]*ranking.Copy, len(keys))
		var unknown []string
		for keys, res := range responses {
			for i := 0; res != nil && i < len(keys); i++ {
				exists := res.Values[0] == 1
				copies[keys[i]], res.Values = eval.DecodeCopy(v, res.Values[1:])
				if !exists && v.OfCandidates {
					unknown = append(unknown, keys[i])
				}
			}
		}
		r.markDeleted(copies, unknown)
		return copies
	}
}

// markDeleted tells the deleted items from the new ones. The features of other entities may still name either.
func (r *rankStore) markDeleted(copies map[string]*ranking.Copy, unknown []string) {
	items := map[string]string{}
	for _, key := range unknown {
		items[app.DeletionRef(key).Key] = key
	}
	request := func(keys []string) *pb.InspectRequest { return &pb.InspectRequest{Keys: keys} }
	for keys, deleted := range scatter(r, deletedMethod, app.DeletionsKind, slices.Sorted(maps.Keys(items)), request) {
		for _, key := range keys {
			if deleted == nil {
				delete(copies, items[key])
			} else {
				c := copies[items[key]]
				c.Deleted = slices.Contains(deleted.Keys, key)
				c.Unknown = !c.Deleted
			}
		}
	}
}
