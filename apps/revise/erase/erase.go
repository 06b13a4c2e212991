// Package erase deletes entities and apps with all copies of their events, on request or when they expire.
//
// The erasure of a key (docs/adr/0062) has three parts. A survey finds its grains and events, and derives the scope.
// The job journals that scope and deletes the grains. A sweep then removes the scope from all that stays.
package erase

import (
	"context"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/revise/backfill"
	"github.com/granary-dev/granary/apps/serve/lists"
	"github.com/granary-dev/granary/apps/stored/locate"
	"github.com/granary-dev/granary/apps/write/actorcall"
	"github.com/granary-dev/granary/apps/write/barrier"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/messaging/broker"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Service deletes on request. [Cleaner] adds the background work.
type Service struct {
	Grains  *shardcall.Grains
	Apps    *registry.Registry
	Barrier *barrier.Waiter
	Locate  *locate.Service
	Lists   *lists.Service
	Actors  *actorcall.Service
	Broker  *broker.Broker
}

// DeleteEntity is AppService.DeleteEntity.
func (s *Service) DeleteEntity(ctx context.Context, req *appv1.DeleteEntityRequest,
) (*appv1.DeleteEntityResponse, error) {
	v, err := s.newSurvey(ctx, req)
	if err != nil {
		return nil, err
	}
	err = v.erase(ctx, req, phase{"searching the history", v.run}, phase{"deleting", v.deleteGrains})
	if err != nil {
		return nil, explainFailure(err)
	}
	return v.response, nil
}

// Preview returns what [Service.DeleteEntity] would, and deletes nothing.
func (s *Service) Preview(ctx context.Context, req *appv1.DeleteEntityRequest) (*appv1.DeleteEntityResponse, error) {
	v, err := s.newSurvey(ctx, req)
	if err == nil {
		err = v.run(ctx)
	}
	if err == nil {
		_, err = v.checkActors(ctx)
	}
	if err == nil {
		err = v.checkMessages(ctx)
	}
	if err != nil {
		return nil, err
	}
	return v.response, nil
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
	return s.newErasure(name).deleteGrains(ctx, key)
}

// erasure is one request to delete a key of an app.
type erasure struct {
	*Service
	app string
	// started has the grain keys that it has started to delete.
	started map[string]bool
	// job may be nil.
	job *job
}

func (s *Service) newErasure(name string) *erasure {
	return &erasure{Service: s, app: name, started: map[string]bool{}}
}

// deleteGrains returns the result of the last key.
func (e *erasure) deleteGrains(ctx context.Context, keys ...string) (*v1.DeleteGrainResponse, error) {
	deletions := make([]*pb.Deletion, len(keys))
	var err error
	for i := 0; err == nil && i < len(keys); i++ {
		e.started[keys[i]] = true
		deletions[i] = &pb.Deletion{Hash: app.KeyHash(keys[i])}
		deletions[i].Seq, err = e.mark(ctx, keys[i], 0)
	}
	if err == nil {
		err = e.drain(ctx, e.app, deletions)
	}
	var res *v1.DeleteGrainResponse
	for i := 0; err == nil && i < len(keys); i++ {
		e.job.report(ctx, float64(i)/float64(len(keys)))
		res, err = e.deleteOwner(ctx, keys[i])
		if err == nil { // the events that arrived meanwhile were deleted too
			_, err = e.mark(ctx, keys[i], deletions[i].Seq)
		}
	}
	return res, explainFailure(err)
}

// explainFailure replaces an error after which the deletion should be repeated. It accepts nil.
func explainFailure(err error) error {
	if err != nil && answer.Of(err).RetryAfter > 0 && answer.Of(err).Reason != answer.DiskFull {
		return answer.Outcome(actors.Unavailable, "the key may not be deleted yet, because a shard is unavailable or "+
			"has events on their way; check granary status and repeat the deletion")
	}
	return err
}

// mark returns the seq of a marker. A key's second marker names its first, which shows that the deletion has finished.
func (e *erasure) mark(ctx context.Context, key string, first uint64) (uint64, error) {
	marked, err := e.Grains.CommitToAll(ctx, &pb.Deletion{Hash: app.KeyHash(key), Seq: first},
		app.DeletionsKind+"/"+e.app, app.DeletionRef(key).String())
	if err != nil {
		return 0, err
	}
	return marked[0].Seq, nil
}

// drain returns once no earlier event is on its way to some keys, and no running backfill can send one.
func (s *Service) drain(ctx context.Context, name string, deletions []*pb.Deletion) error {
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
	for _, d := range deletions {
		if _, err := s.Grains.CommitToAll(ctx, d, parts...); err != nil {
			return err
		}
	}
	for range 1 + s.Barrier.AliasHops(ctx, name) { // a case must know its aliases
		err := s.Barrier.AwaitAll(ctx)
		if err != nil {
			return err
		}
	}
	if err := s.Barrier.AwaitPairs(ctx, a); err != nil {
		return err
	}
	return s.Barrier.FlushCombiners(ctx, name)
}
