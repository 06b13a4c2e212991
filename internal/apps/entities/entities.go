// Package entities reads the states and histories of an app's entities, and what was deleted or retracted from them.
package entities

import (
	"context"
	"maps"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/internal/apps/capability"
	"github.com/granary-dev/granary/internal/cluster/shardcall"
	"github.com/granary-dev/granary/internal/kinds/app"
	"github.com/granary-dev/granary/internal/kinds/app/aggregate"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	// MaxReplayed is the longest history from which one call computes a value again.
	MaxReplayed = 200_000
	// MaxSearched is how many of a grain's latest records are searched for an id or a send.
	MaxSearched = 20_000
)

var inspectMethod = shardcall.NewPeek("granary.entity.v1/Inspect",
	func(p actors.Peeker, req *pb.InspectRequest) (*pb.InspectResponse, error) {
		res := &pb.InspectResponse{}
		for _, key := range req.Keys {
			state, seq, _, err := p.State(app.EntityKind, key)
			if err != nil {
				return nil, err
			}
			e := state.(*pb.Entity)
			res.Entities = append(res.Entities, &pb.Entity{Born: e.Born, Rechecks: e.Rechecks})
			if req.WithTimes {
				res.Newest, res.Seqs = append(res.Newest, aggregate.Newest(e)), append(res.Seqs, seq)
			}
		}
		return res, nil
	})

// Inspect sets each grain key's value to the fields of its state that [pb.InspectResponse] has.
func Inspect(ctx context.Context, g *shardcall.Grains, entities map[string]*pb.Entity) error {
	for _, group := range g.GroupByShard(app.EntityKind, slices.Sorted(maps.Keys(entities))) {
		for keys := range slices.Chunk(group.Keys, shardcall.PeekKeys) {
			res, err := inspectMethod.OnShard(ctx, g.Caller, group.Shard, &pb.InspectRequest{Keys: keys})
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

// Head is how far an entity has come.
type Head struct {
	// Newest is the latest event time of its samples, and Seq that of its last record.
	Newest int64
	Seq    uint64
}

// Heads omits the keys whose leader runs an earlier release.
func Heads(ctx context.Context, g *shardcall.Grains, keys []string) (map[string]Head, error) {
	heads := make(map[string]Head, len(keys))
	for chunk := range slices.Chunk(keys, shardcall.PeekKeys) {
		requests := map[uint64]*pb.InspectRequest{}
		for _, group := range g.GroupByShard(app.EntityKind, chunk) {
			requests[group.Shard] = &pb.InspectRequest{Keys: group.Keys, WithTimes: true}
		}
		responses, err := inspectMethod.OnShards(ctx, g.Caller, requests)
		if err != nil {
			return nil, err
		}
		for shard, res := range responses {
			for i, seq := range res.Seqs {
				heads[requests[shard].Keys[i]] = Head{res.Newest[i], seq}
			}
		}
	}
	return heads, nil
}

// HistoryOrder returns which of an app's decisions on past events are outdated.
func HistoryOrder(ctx context.Context, g *shardcall.Grains, name string) (*pb.HistoryOrder, error) {
	order := &pb.HistoryOrder{}
	if !capability.HistoryOrder.ActiveIn(g.Catalog) {
		return order, nil
	}
	return order, g.Get(ctx, app.OrderGrain(name), order)
}

// Record returns nil if an entity has no record with the seq.
func Record(ctx context.Context, g *shardcall.Grains, key string, seq uint64) (*actors.HistoryRecord, error) {
	records, err := g.History(ctx, app.EntityKind, key, seq, seq)
	if err == nil {
		return &records[0], nil
	} else if reason := answer.Of(err).Reason; reason == answer.HistoryExpired || reason == answer.SeqOutOfRange {
		return nil, nil
	}
	return nil, err
}

// IsExpired reports whether a read has failed because retention removed its records.
func IsExpired(err error) bool { return err != nil && answer.Of(err).Reason == answer.HistoryExpired }

// Cases returns the state of each case with a key.
func Cases(ctx context.Context, g *shardcall.Grains, keys []string) (cases []*pb.Case, _ error) {
	for chunk := range slices.Chunk(keys, shardcall.PeekKeys) {
		var waits []func() (*actors.Get, error)
		for _, key := range chunk {
			waits = append(waits, g.StartGet(ctx, app.CaseGrain(key)))
		}
		for _, wait := range waits {
			c := &pb.Case{}
			get, err := wait()
			if err == nil {
				err = c.UnmarshalVT(get.State)
			}
			if err != nil {
				return nil, err
			}
			cases = append(cases, c)
		}
	}
	return cases, nil
}

// Resolve returns the event of a case, which may be nil. It reads that of an indexed case from the owner's history, and
// returns nil if that no longer has it.
func Resolve(ctx context.Context, g *shardcall.Grains, opened *pb.Open) (*pb.Open, error) {
	if !app.Indexed(opened) {
		return opened, nil
	}
	r, err := Record(ctx, g, opened.Owner, opened.Seq)
	if r == nil {
		return nil, err
	}
	return app.ResolveStored(opened, &r.Record)
}
