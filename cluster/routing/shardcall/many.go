package shardcall

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
)

// PeekKeys bounds the states that one call loads, because its shard runs no turn meanwhile.
const PeekKeys = 256

// ShardKeys is the keys of some grains in one shard.
type ShardKeys struct {
	Shard uint64
	Keys  []string
}

// GroupByShard returns the groups in order of their shards.
func (g Grains) GroupByShard(kind string, keys []string) (groups []ShardKeys) {
	table := g.Table()
	for _, key := range keys {
		shard := table.Shard("", kind, key)
		i, found := slices.BinarySearchFunc(groups, shard, func(group ShardKeys, shard uint64) int {
			return cmp.Compare(group.Shard, shard)
		})
		if !found {
			groups = slices.Insert(groups, i, ShardKeys{Shard: shard})
		}
		groups[i].Keys = append(groups[i].Keys, key)
	}
	return groups
}

// ShardsOf returns the shards of some grains, in order.
func (g Grains) ShardsOf(kind string, keys []string) (shards []uint64) {
	for _, group := range g.GroupByShard(kind, keys) {
		shards = append(shards, group.Shard)
	}
	return shards
}

// AllShards returns the shards of the current routing table.
func (g Grains) AllShards() []uint64 {
	shards := make([]uint64, g.Table().Len())
	for i := range shards {
		shards[i] = uint64(i + 1)
	}
	return shards
}

// OnShards runs a read on some shards at once.
func (m Method[Req, Res]) OnShards(ctx context.Context, c Caller, requests map[uint64]*Req) (map[uint64]*Res, error) {
	shards := slices.Sorted(maps.Keys(requests))
	waits := make([]func(context.Context) (*Res, error), len(shards))
	for i, shard := range shards {
		waits[i] = m.Start(c, shard, requests[shard])
	}
	responses := make(map[uint64]*Res, len(shards))
	for i, shard := range shards {
		res, err := waits[i](ctx)
		if err != nil {
			return nil, err
		}
		responses[shard] = res
	}
	return responses, nil
}

// CommitToAll journals an event in each of some grains.
func (g Grains) CommitToAll(ctx context.Context, e proto.Message, to ...string) (_ []actors.Result, err error) {
	events := make([]actors.Event, len(to))
	for i, grain := range to {
		if events[i], err = g.Event(grain, proto.Clone(e)); err != nil {
			return nil, err
		}
	}
	return g.CommitAll(ctx, events)
}

// CommitAll fails unless every event takes effect.
func (g Grains) CommitAll(ctx context.Context, events []actors.Event) ([]actors.Result, error) {
	results, err := g.StartCommit(ctx, events, CommitOptions{Started: true}).Wait(ctx)
	for _, r := range results {
		if refusal := answer.Outcome(r.Outcome, r.Reason); refusal != nil {
			return nil, refusal
		}
	}
	return results, err
}
