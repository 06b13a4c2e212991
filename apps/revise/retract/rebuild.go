package retract

import (
	"context"
	"math"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	// rebuildAttempts bounds how often a replay catches up with a key that keeps changing.
	rebuildAttempts = 4
	maxRebuildBytes = 3 << 20
)

// staleMethod returns the keys that have lost a sample which their tiles could not subtract.
var staleMethod = shardcall.NewPeek("granary.entity.v1/Stale",
	func(p actors.Peeker, req *pb.InspectRequest) (*pb.InspectRequest, error) {
		stale := &pb.InspectRequest{}
		for _, key := range req.Keys {
			state, _, _, err := p.State(app.EntityKind, key)
			if err != nil {
				return nil, err
			}
			if len(aggregate.Stale(state.(*pb.Entity))) > 0 {
				stale.Keys = append(stale.Keys, key)
			}
		}
		return stale, nil
	})

// rebuildKeysOf recomputes the keys that could not simply subtract some retracted events, if they have at most
// maxRecords. It skips the keys with some hashes, and returns the hashes of the others that remain inexact.
func (s *Service) rebuildKeysOf(ctx context.Context, a *registry.App, events []*ownedEvent, maxRecords uint64,
	skipped []uint64,
) (inexact []uint64, _ error) {
	keys, visitors, err := s.keysReachedBy(ctx, a, events)
	if err != nil {
		return nil, err
	}
	stale := visitors // only their history has the later visits of an item
	for _, g := range s.Grains.GroupByShard(app.EntityKind, keys) {
		for chunk := range slices.Chunk(g.Keys, shardcall.PeekKeys) {
			res, err := staleMethod.OnShard(ctx, s.Grains.Caller, g.Shard, &pb.InspectRequest{Keys: chunk})
			if err != nil {
				return nil, err
			}
			stale = append(stale, res.Keys...)
		}
	}
	slices.Sort(stale)
	stale = slices.DeleteFunc(slices.Compact(stale), func(key string) bool {
		return slices.Contains(skipped, app.KeyHash(key))
	})
	for _, g := range s.Grains.GroupByShard(app.EntityKind, stale) {
		err := rebuildByScan(ctx, s, g, maxRecords)
		if err != nil && !entities.IsExpired(err) {
			return nil, err
		}
	}
	for _, key := range stale {
		exact, err := s.rebuildKey(ctx, key, maxRecords)
		if err != nil && !entities.IsExpired(err) {
			return nil, err
		} else if !exact {
			inexact = append(inexact, app.KeyHash(key))
		}
	}
	return inexact, s.Barrier.AwaitPairs(ctx, a)
}

// keysReachedBy returns the keys of some events and of those that they label, and the visitors among the former.
func (s *Service) keysReachedBy(ctx context.Context, a *registry.App, events []*ownedEvent,
) (keys, visitors []string, _ error) {
	var labelled []string
	for _, e := range events {
		stored := e.Read(a.App)
		all, visiting := stored.Keys()
		keys, visitors = append(keys, all...), append(visitors, visiting...)
		_, _, given := stored.Labels(0)
		for _, l := range given {
			labelled = append(labelled, plan.SubjectOf(l))
		}
	}
	byCase, err := s.eventsOfCases(ctx, a.Active, labelled)
	for _, opened := range byCase {
		stored := a.Read(opened.Event, opened.Arrived)
		all, _ := stored.Keys()
		keys = append(keys, all...)
	}
	slices.Sort(keys)
	return slices.Compact(keys), visitors, err
}

// rebuildKey replaces the stale series of an entity with a replay of its history.
func (s *Service) rebuildKey(ctx context.Context, key string, maxRecords uint64) (exact bool, _ error) {
	var replay *aggregate.Replay
	var replayed uint64
	for attempt, last := 0, new(pb.Entity); ; attempt++ {
		state := &pb.Entity{}
		get, err := s.Grains.StartGet(ctx, app.EntityGrain(key))()
		if err == nil {
			err = state.UnmarshalVT(get.State)
		}
		if err != nil {
			return false, err
		}
		if state.LastRemoval == 0 || get.Seq > maxRecords || attempt == rebuildAttempts {
			return state.LastRemoval == 0 && len(aggregate.Stale(state)) == 0, nil
		}
		if state.Born != last.Born || state.LastRemoval != last.LastRemoval {
			replay, replayed = aggregate.NewReplay(aggregate.LayoutOf(state), math.MaxInt64, math.MaxInt64), 0
		}
		err = eventlog.Replay(ctx, s.Grains, replay, key, replayed+1, get.Seq)
		if err == nil {
			err = s.commitRebuild(ctx, key, state, replay)
		}
		if err != nil {
			return false, err
		}
		last, replayed = state, get.Seq
	}
}

// commitRebuild ignores a rejection, which the entity's next state shows.
func (s *Service) commitRebuild(ctx context.Context, key string, state *pb.Entity, replay *aggregate.Replay) error {
	for _, visit := range replay.Revisits {
		visit.OnlyExisting, visit.Backfill = true, true
		if _, err := s.Grains.CommitToAll(ctx, visit, app.EntityGrain(key)); err != nil {
			return err
		}
	}
	rebuild, size := &pb.Rebuild{Born: state.Born, LastRemoval: state.LastRemoval}, 0
	for _, id := range aggregate.Stale(state) {
		series := replay.Series(id)
		size += series.SizeVT()
		if size <= maxRebuildBytes {
			rebuild.Series = append(rebuild.Series, proto.CloneOf(series))
		}
	}
	event, err := s.Grains.Event(app.EntityGrain(key), rebuild)
	if err != nil {
		return err
	}
	results, err := s.Grains.StartCommit(ctx, []actors.Event{event}, shardcall.CommitOptions{Started: true}).Wait(ctx)
	if err != nil || results[0].Outcome == actors.Rejected || results[0].Outcome == actors.Folded {
		return err
	}
	return answer.Outcome(results[0].Outcome, results[0].Reason)
}
