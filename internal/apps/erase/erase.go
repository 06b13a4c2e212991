// Package erase deletes entities and apps with all copies of their events, on request or when they expire.
package erase

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/apps/backfill"
	"github.com/granary-dev/granary/internal/apps/barrier"
	"github.com/granary-dev/granary/internal/apps/registry"
	"github.com/granary-dev/granary/internal/base/spelling"
	"github.com/granary-dev/granary/internal/cluster/shardcall"
	"github.com/granary-dev/granary/internal/kinds/app"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Service deletes on request. [Cleaner] adds the background work.
type Service struct {
	Grains  *shardcall.Grains
	Apps    *registry.Registry
	Barrier *barrier.Waiter
}

// DeleteEntity is AppService.DeleteEntity.
func (s *Service) DeleteEntity(ctx context.Context, req *appv1.DeleteEntityRequest,
) (*appv1.DeleteEntityResponse, error) {
	a, err := s.Apps.LoadFresh(ctx, req.App)
	if err != nil {
		return nil, err
	}
	// The grains of an earlier version may store events that have to be erased.
	const earlier = "to delete a key of an earlier version, use granary grain delete " + app.EntityKind + "/APP/ENTITY/KEY"
	active, newest := a.Active.Entity(req.Entity), a.Newest().Entity(req.Entity)
	entity := cmp.Or(active, newest, plan.FindGeneration(a.State, req.Entity))
	if entity == nil {
		return nil, answer.InvalidCode(codes.NotFound, registry.UnknownEntity, "entity", "%s; %s",
			spelling.Unknown("entity", req.Entity, spec.Names(a.Active.Entities)), earlier)
	}
	if active != nil && newest != nil && active.Generation != newest.Generation {
		return nil, &answer.Refusal{Code: codes.FailedPrecondition, Reason: registry.KeyChanging, Message: fmt.Sprintf(
			"version %d changes the key of %s, so the key may stand for two people; repeat the deletion with the new key "+
				"once that version is active, or roll it back", a.Pending.Number, entity.Name)}
	}
	key, err := entity.ParseKey(req.Key)
	if err != nil {
		return nil, answer.Invalid(registry.InvalidKey, "key", "%v; %s", err, earlier)
	}
	deleted, err := s.DeleteGrain(ctx, key)
	if err != nil {
		return nil, err
	}
	res := &appv1.DeleteEntityResponse{Existed: deleted.GetRecords() > 0}
	// A name with a generation has no others.
	for _, g := range plan.GenerationsOf(a.State, req.Entity) {
		if g.Generation == entity.Generation {
			continue
		}
		deleted, spared, err := s.deleteEqualKey(ctx, a, entity, key, g.Prefix+key[len(entity.Prefix):])
		if err != nil {
			return nil, err
		}
		if spared {
			res.Spared = append(res.Spared, g.GenerationName())
		}
		res.Existed = res.Existed || deleted.GetRecords() > 0
	}
	return res, nil
}

// deleteEqualKey deletes the grain that equals a key in another generation, unless it stores an event that now names
// only other keys of the entity.
func (s *Service) deleteEqualKey(ctx context.Context, a *registry.App, entity *plan.Entity, key, equal string,
) (res *v1.DeleteGrainResponse, spared bool, err error) {
	owns := false
	ofEntity := func(named string) bool { return strings.HasPrefix(named, entity.Prefix) }
	shard := s.Grains.Table().Shard("", app.EntityKind, equal)
	for r, err := range s.Grains.Records(ctx, shard, app.EntityKind, actors.History{Key: equal}) {
		if err != nil {
			return nil, false, err
		}
		stored, err := app.StoredIn(a.App, &r.Record)
		if err != nil {
			return nil, false, err
		} else if stored == nil {
			continue
		}
		keys, _ := stored.Keys()
		if slices.ContainsFunc(keys, ofEntity) && !slices.Contains(keys, key) {
			return nil, true, nil
		}
		owns = true
	}
	if owns {
		res, err = s.DeleteGrain(ctx, equal)
	} else { // the grain may be someone else's, so it gets no marker: a rollback fills it again
		res, err = s.Grains.DeleteGrain(ctx, grains.Ref{Kind: app.EntityKind, Key: equal})
	}
	return res, false, err
}

// DeleteGrain deletes the entity with a grain key and the copies of its events, so that no backfill or label restores
// it. After an error, call it again.
func (s *Service) DeleteGrain(ctx context.Context, key string) (*v1.DeleteGrainResponse, error) {
	name, _, _ := plan.SplitKey(key)
	grain, a := grains.Ref{Kind: app.EntityKind, Key: key}, &registry.App{}
	var err error
	if spec.ValidApp(name) {
		if a, err = s.Apps.Read(ctx, name); err != nil {
			return nil, err
		}
	}
	if a.App == nil {
		return s.Grains.DeleteGrain(ctx, grain)
	}
	// The second marker names the first, which shows that the deletion has finished.
	mark := func(first uint64) ([]actors.Result, error) {
		return s.Grains.CommitToAll(ctx, &pb.Deletion{Hash: app.KeyHash(key), Seq: first}, app.DeletionsKind+"/"+name,
			app.DeletionRef(key).String())
	}
	marked, err := mark(0)
	if err == nil {
		err = s.drain(ctx, name, &pb.Deletion{Hash: app.KeyHash(key), Seq: marked[0].Seq})
	}
	var res *v1.DeleteGrainResponse
	if err == nil {
		res, err = s.deleteOwner(ctx, name, key)
	}
	if err != nil && answer.Of(err).RetryAfter > 0 {
		return nil, answer.Outcome(actors.Unavailable, "the key may not be deleted yet, because a shard is unavailable or "+
			"has events on their way; check granary status and repeat the deletion")
	} else if err != nil {
		return nil, err
	}
	_, err = mark(marked[0].Seq) // the events that arrived meanwhile were deleted too
	return res, err
}

// drain returns once no earlier event is on its way to a key, and no running backfill can send one.
func (s *Service) drain(ctx context.Context, name string, d *pb.Deletion) error {
	// A backfill that starts after this read loads the marker itself.
	a, err := s.Apps.Read(ctx, name)
	if err != nil {
		return err
	}
	// The parts of its backfill must have started, and those of earlier ones must have ended.
	if err := s.Barrier.AwaitShards(ctx, s.Grains.Table().Shard("", app.RegistryKind, name)); err != nil {
		return err
	}
	var parts []string
	for _, p := range backfill.RunningParts(name, a) {
		parts = append(parts, p.Grain())
	}
	if _, err := s.Grains.CommitToAll(ctx, d, parts...); err != nil {
		return err
	}
	if err := s.Barrier.AwaitAll(ctx); err != nil {
		return err
	}
	if err := s.Barrier.AwaitPairs(ctx, a); err != nil {
		return err
	}
	return s.Barrier.FlushCombiners(ctx, name)
}
