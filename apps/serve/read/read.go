// Package read serves features, previews of events and explanations of decisions. It writes nothing.
package read

import (
	"context"
	"fmt"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/serve/lists"
	"github.com/granary-dev/granary/apps/serve/rank"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/apps/write/barrier"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	// MaxValues bounds the keys of a read times its features.
	MaxValues = 64_000
	// peekValues bounds the values that one call computes, because its shard runs no turn meanwhile.
	peekValues = 1024
)

// Service answers the reads of AppService.
type Service struct {
	Grains   *shardcall.Grains
	Apps     *registry.Registry
	Barrier  *barrier.Waiter
	Lists    *lists.Service
	Rankings *rank.Service
}

// readMethod computes features where the states are, which saves encoding and copying them.
var readMethod = shardcall.NewPeek("granary.entity.v1/Read",
	func(p actors.Peeker, req *pb.ReadRequest) (*pb.ReadResponse, error) {
		res := &pb.ReadResponse{Rows: make([]*appv1.FeatureRow, len(req.Keys)), Replay: make([]uint64, len(req.Keys)),
			Newest: make([]int64, len(req.Keys))}
		for i, key := range req.Keys {
			state, seq, last, err := p.State(app.EntityKind, key)
			if err != nil {
				return nil, err
			}
			at := req.At
			if req.Now {
				at = max(at, last)
			}
			aggregate.Read(state.(*pb.Entity), nil, func(e *pb.Entity) {
				row := evaluate(e, req, at)
				if !req.Now && len(row.Approximate)+len(row.Incomplete) > 0 && aggregate.Superseded(e, at) {
					res.Replay[i] = seq
				}
				for _, series := range e.Series {
					res.Newest[i] = max(res.Newest[i], series.Newest)
				}
				res.Rows[i], res.Revision = row, max(res.Revision, e.Layout.GetRevision())
			})
		}
		return res, nil
	})

func evaluate(e *pb.Entity, req *pb.ReadRequest, at int64) *appv1.FeatureRow {
	row := &appv1.FeatureRow{Values: make([]*appv1.Value, 0, len(req.Queries))}
	for _, q := range req.Queries {
		value, precision := plan.EvaluateFor(e, q, at, max(at, req.Arrived))
		plan.Append(row, value, precision)
	}
	return row
}

// Features is AppService.GetFeatures.
func (s *Service) Features(ctx context.Context, req *appv1.GetFeaturesRequest) (*appv1.GetFeaturesResponse, error) {
	res, _, err := s.DatedFeatures(ctx, req)
	return res, err
}

// DatedFeatures also returns each key's latest event time in Unix microseconds, which is 0 if it has no events.
func (s *Service) DatedFeatures(ctx context.Context, req *appv1.GetFeaturesRequest,
) (_ *appv1.GetFeaturesResponse, newest []int64, _ error) {
	if len(req.Keys) == 0 || len(req.Keys) > registry.MaxKeys {
		return nil, nil, answer.Invalid(registry.InvalidKey, "keys", "has %d keys; give 1 to %d", len(req.Keys),
			registry.MaxKeys)
	} else if req.At != nil && (!req.At.IsValid() || req.At.Seconds < 0) {
		return nil, nil, answer.Invalid(answer.InvalidTime, "at", "must be a valid time from 1970 on")
	}
	res := &appv1.GetFeaturesResponse{}
	err := s.withApp(ctx, req.App, func(a *registry.App) (revision uint64, err error) {
		entity, err := a.EntityNamed(req.Entity)
		if err != nil {
			return 0, err
		}
		read := &pb.ReadRequest{At: s.Apps.Now().UnixMicro(), Now: req.At == nil, Keys: make([]string, len(req.Keys))}
		if req.At != nil {
			read.At = req.At.AsTime().UnixMicro()
		}
		if res.Features, read.Queries, err = selectFeatures(a, entity, req.Features); err != nil {
			return 0, err
		} else if len(read.Keys)*len(read.Queries) > MaxValues {
			return 0, answer.Invalid(registry.InvalidKey, "keys", "times features exceed %d values; ask for fewer", MaxValues)
		}
		for i, key := range req.Keys {
			if read.Keys[i], err = entity.ParseKey(key); err != nil {
				return 0, answer.Invalid(registry.InvalidKey, fmt.Sprintf("keys[%d]", i), "%v", err)
			}
		}
		found, err := s.startRead(a.Layout(entity.GrainName()), read)(ctx)
		res.Version, res.Rows, newest = a.Active.Number, found.GetRows(), found.GetNewest()
		return found.GetRevision(), err
	})
	if err == nil {
		s.Apps.Count(req.App, registry.Reads, len(req.Keys))
	}
	return res, newest, err
}

// withApp runs read again if it meets an entity that knows a newer revision, which may have dropped series.
func (s *Service) withApp(ctx context.Context, name string, read func(*registry.App) (revision uint64, _ error)) error {
	a, err := s.Apps.Load(ctx, name)
	for err == nil {
		var revision uint64
		if revision, err = read(a); err != nil || revision <= a.State.Revision {
			break
		}
		before := a.State.Revision
		if a, err = s.Apps.LoadFresh(ctx, name); err == nil && a.State.Revision == before {
			break // the entity is ahead of a restored app
		}
	}
	return err
}

func selectFeatures(a *registry.App, entity *plan.Entity, names []string) ([]string, []*pb.Query, error) {
	if len(names) == 0 {
		return spec.Names(entity.Features), entity.Queries, nil
	}
	queries := make([]*pb.Query, len(names))
	for n, name := range names {
		if i := spec.Index(entity.Features, name); i >= 0 {
			queries[n] = entity.Queries[i]
		} else if pending := a.Newest().Entity(entity.Name); pending != nil && spec.Index(pending.Features, name) >= 0 {
			return nil, nil, a.ErrPending(registry.UnknownFeature, "feature", name)
		} else {
			return nil, nil, registry.Unknown(registry.UnknownFeature, "feature", name, spec.Names(entity.Features))
		}
	}
	return names, queries, nil
}

// startRead returns a function that waits for the joint response of all shards, in which nothing is left to replay.
func (s *Service) startRead(layout *pb.Layout, req *pb.ReadRequest) func(context.Context) (*pb.ReadResponse, error) {
	keys, first := make([]string, 0, len(req.Keys)), make(map[string]int, len(req.Keys))
	for i, key := range req.Keys {
		if _, seen := first[key]; !seen {
			keys, first[key] = append(keys, key), i
		}
	}
	type call struct {
		shardcall.ShardKeys
		wait func(context.Context) (*pb.ReadResponse, error)
	}
	size := max(1, min(shardcall.PeekKeys, peekValues/max(1, len(req.Queries))))
	start := func(g shardcall.ShardKeys) call {
		part := &pb.ReadRequest{Keys: g.Keys[:min(size, len(g.Keys))], Queries: req.Queries, At: req.At, Now: req.Now,
			Arrived: req.Arrived}
		return call{g, readMethod.Start(s.Grains.Caller, g.Shard, part)}
	}
	var calls []call // at most one runs on each shard
	for _, g := range s.Grains.GroupByShard(app.EntityKind, keys) {
		calls = append(calls, start(g))
	}
	return func(ctx context.Context) (*pb.ReadResponse, error) {
		all := &pb.ReadResponse{Rows: make([]*appv1.FeatureRow, len(req.Keys)), Newest: make([]int64, len(req.Keys))}
		for i := 0; i < len(calls); i++ {
			c := calls[i]
			res, err := c.wait(ctx)
			if err != nil {
				return nil, err
			} else if len(c.Keys) > size {
				calls = append(calls, start(shardcall.ShardKeys{Shard: c.Shard, Keys: c.Keys[size:]}))
			}
			all.Revision = max(all.Revision, res.Revision)
			for j, row := range res.Rows {
				at := first[c.Keys[j]]
				all.Newest[at] = res.Newest[j]
				all.Rows[at], err = s.replay(ctx, c.Keys[j], res.Replay[j], layout, req, row)
				if err != nil {
					return nil, err
				}
			}
		}
		for i, key := range req.Keys {
			all.Rows[i], all.Newest[i] = all.Rows[first[key]], all.Newest[first[key]]
		}
		return all, nil
	}
}

// replay computes past features from an entity's history up to a seq. If it cannot, it returns the row from the state.
func (s *Service) replay(ctx context.Context, key string, seq uint64, layout *pb.Layout, req *pb.ReadRequest,
	row *appv1.FeatureRow,
) (*appv1.FeatureRow, error) {
	if seq == 0 || seq > entities.MaxReplayed {
		return row, nil
	}
	arrived := max(req.At, req.Arrived)
	states, err := eval.LateStates(layout, req.Queries, req.At, arrived, func(replay *aggregate.Replay) error {
		return eventlog.Replay(ctx, s.Grains, replay, key, 1, seq)
	})
	if entities.IsExpired(err) {
		return row, nil
	} else if err != nil {
		return nil, err
	}
	row = &appv1.FeatureRow{}
	for i, q := range req.Queries {
		value, precision := plan.EvaluateFor(states[i], q, req.At, arrived)
		plan.Append(row, value, precision)
	}
	return row, nil
}

// Evaluate returns what [Service.Features] would for the only key of a request, from its unpacked state after a seq.
func (s *Service) Evaluate(ctx context.Context, layout *pb.Layout, req *pb.ReadRequest, state *pb.Entity, seq uint64,
) (*appv1.FeatureRow, error) {
	row := evaluate(state, req, req.At)
	if req.Now || len(row.Approximate)+len(row.Incomplete) == 0 || !aggregate.Superseded(state, req.At) {
		return row, nil
	}
	return s.replay(ctx, req.Keys[0], seq, layout, req, row)
}
