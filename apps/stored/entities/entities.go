// Package entities reads the states and histories of an app's entities, and what was deleted or retracted from them.
package entities

import (
	"context"
	"maps"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/kinds/casekind"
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

// Heads returns the head of each entity with a key.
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
	return order, g.Get(ctx, app.OrderGrain(name), order)
}

// Record returns nil if an entity has no record with the seq.
func Record(ctx context.Context, g *shardcall.Grains, key string, seq uint64) (*actors.HistoryRecord, error) {
	records, err := Records(ctx, g, []RecordID{{key, seq}})
	if err != nil {
		return nil, err
	}
	return records[0], nil
}

// Records is [Record] for many records, which it reads concurrently.
func Records(ctx context.Context, g *shardcall.Grains, ids []RecordID) (records []*actors.HistoryRecord, _ error) {
	kind, err := g.Kind(app.EntityKind)
	if err != nil {
		return nil, err
	}
	const concurrent = 16
	for chunk := range slices.Chunk(ids, concurrent) {
		reads := make([]actors.History, len(chunk))
		waits := make([]func(context.Context) error, len(chunk))
		for i, id := range chunk {
			reads[i] = actors.History{Kind: kind, Key: id.Owner, From: id.Seq, To: id.Seq, Limit: 1}
			waits[i] = g.Start(g.Table().Shard("", kind.Name, id.Owner), &actors.Read{History: &reads[i]}).Wait
		}
		for i, wait := range waits {
			err := wait(ctx)
			switch {
			case err == nil && len(reads[i].Records) > 0:
				records = append(records, &reads[i].Records[0])
			case err == nil, IsExpired(err), answer.Of(err).Reason == answer.SeqOutOfRange:
				records = append(records, nil)
			default:
				return nil, err
			}
		}
	}
	return records, nil
}

// IsExpired reports whether a read has failed because retention removed its records.
func IsExpired(err error) bool { return err != nil && answer.Of(err).Reason == answer.HistoryExpired }

// Cases returns the state of each case with a key.
func Cases(ctx context.Context, g *shardcall.Grains, keys []string) ([]*pb.Case, error) {
	return States[pb.Case](ctx, g, app.CaseKind, keys)
}

type decodable[S any] interface {
	*S
	UnmarshalVT(data []byte) error
}

// States returns the state of each grain of a kind with a key.
func States[S any, P decodable[S]](ctx context.Context, g *shardcall.Grains, kind string, keys []string,
) (states []*S, _ error) {
	for chunk := range slices.Chunk(keys, shardcall.PeekKeys) {
		var waits []func() (*actors.Get, error)
		for _, key := range chunk {
			waits = append(waits, g.StartGet(ctx, kind+"/"+key))
		}
		for _, wait := range waits {
			state := new(S)
			get, err := wait()
			if err == nil {
				err = P(state).UnmarshalVT(get.State)
			}
			if err != nil {
				return nil, err
			}
			states = append(states, state)
		}
	}
	return states, nil
}

// Resolve returns the event of a case, which may be nil. It reads that of an indexed case from the owner's history, and
// returns nil if that no longer has it.
func Resolve(ctx context.Context, g *shardcall.Grains, opened *pb.Open) (*pb.Open, error) {
	if !eval.Indexed(opened) {
		return opened, nil
	}
	r, err := Record(ctx, g, opened.Owner, opened.Seq)
	if r == nil {
		return nil, err
	}
	return casekind.ResolveStored(opened, &r.Record)
}
