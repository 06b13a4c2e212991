package erase

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/serve/reviews"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/entry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A restore journals the erasures that it would undo as jobs (docs/adr/0041). Such a job may know only the hash of its
// key. One more job for each app has no entity, and deletes the single grains of its scope.

const (
	// GrainsID is the id of the job that deletes single grains.
	GrainsID = "grains"
	// noApp is no valid name. It stands for the app of the grains that have none.
	noApp = "-"
	// retryRestored is the delay before an attempt that has met an unavailable shard is repeated.
	retryRestored = 200 * time.Millisecond
)

// Marker returns the grain that records a user's request to delete another. Its key is APP/HASH.
func Marker(g grains.Ref) grains.Ref {
	if !app.HoldsUserData(g.Kind) {
		g.Key = noApp + "/" + g.Key
	}
	return app.DeletionMarker(g)
}

// MarkDeletion lets a restore tell the deletion of a grain outside apps from its expiry, and from its own Delete.
func (s *Service) MarkDeletion(ctx context.Context, g grains.Ref) error {
	if _, err := s.Grains.Kind(app.DeletionsKind); err != nil {
		return nil
	}
	_, err := s.Grains.CommitToAll(ctx, &pb.Deletion{}, Marker(g).String())
	return err
}

// logErasure records an erasure for restores, and returns the seq of that record.
func (s *Service) logErasure(ctx context.Context, hash uint64, req *appv1.DeleteEntityRequest) (uint64, error) {
	logged, err := s.Grains.CommitToAll(ctx, &pb.Deletion{Hash: hash, Entity: req.Entity, WithOwners: req.WithOwners},
		erasureLog(req.App))
	if err != nil {
		return 0, err
	}
	return logged[0].Seq, nil
}

func erasureLog(name string) string { return app.DeletionsKind + "/" + app.ErasureLogKey(name) }

// logParts records which grains go with the key, so that a restore that exempts the key exempts them too.
func (s *survey) logParts(ctx context.Context) (err error) {
	parts := slices.Clone(s.scope.Grains)
	for _, key := range s.deletedKeys() {
		parts = append(parts, app.EntityGrain(key))
	}
	var events []actors.Event
	for _, name := range sorted(parts) {
		kind, key, _ := strings.Cut(name, "/")
		_, text, _ := strings.Cut(Marker(grains.Ref{Kind: kind, Key: key}).Key, "/")
		hash, _ := strconv.ParseUint(text, 16, 64)
		if hash == s.hash {
			continue
		}
		event, err := s.Grains.Event(erasureLog(s.name), &pb.Deletion{Hash: hash, Seq: s.job.logged})
		if err != nil {
			return err
		}
		events = append(events, event)
	}
	if len(events) > 0 {
		_, err = s.Grains.StartCommit(ctx, events, shardcall.CommitOptions{}).Wait(ctx)
	}
	return err
}

// FinishRestored runs the erasures of a restored cluster. Their original order is unknown, so one that fails gets a
// second attempt: a later one may have deleted its obstacle, such as an actor with the key.
func (s *Service) FinishRestored(ctx context.Context, progress func(string)) error {
	if err := s.attemptAll(ctx, progress); err != nil {
		return err
	}
	return s.attemptAll(ctx, progress)
}

// attemptAll waits for unavailable shards, and leaves an erasure that fails otherwise in the list.
func (s *Service) attemptAll(ctx context.Context, progress func(string)) error {
	persist := func(what string, attempt func() error) error {
		for progress(what); ctx.Err() == nil; s.Grains.Clock.Wait(ctx, nil, retryRestored) {
			err := attempt()
			if err == nil || answer.Of(err).RetryAfter == 0 {
				return err
			}
			progress(what + ": " + answer.Of(err).Reason) // a message may quote the key
		}
		return ctx.Err()
	}
	state := &pb.Erasures{}
	err := persist("reading the erasures to repeat", func() error { return s.Grains.Get(ctx, app.ErasuresGrain, state) })
	for i, e := range state.Erasures {
		what := fmt.Sprintf("repeating erasure %d of %d after the restore", i+1, len(state.Erasures))
		_ = persist(what, func() error { return s.Resume(ctx, e) })
	}
	return cmp.Or(err, ctx.Err())
}

// attempt runs a job once.
func (s *Service) attempt(ctx context.Context, status *appv1.ErasureStatus, req *appv1.DeleteEntityRequest) error {
	switch {
	case req.Entity == "":
		return s.deleteListed(ctx, status)
	case req.Key != "":
		return s.repeat(ctx, req)
	}
	found, err := s.findKeys(ctx, req.App, req.Entity)
	if err != nil || found[status.Id] == nil {
		return err
	}
	return s.attempt(ctx, status, found[status.Id])
}

// deleteListed deletes the grains in a job's scope.
func (s *Service) deleteListed(ctx context.Context, status *appv1.ErasureStatus) error {
	j, scope := &job{grains: s.Grains, status: status}, &pb.Scope{}
	err := s.Grains.FoldInputs(ctx, app.ErasureKind, j.grain().Key, new(uint64), func(r *entry.Record) error {
		if r.Event != string(proto.MessageName(scope)) {
			return nil
		}
		return scope.UnmarshalVT(r.Payload) // it appends
	})
	if err == nil { // a send that was in flight may create one of them
		err = s.Barrier.AwaitAll(ctx)
	}
	status.Phase = "deleting"
	for i := 0; err == nil && i < len(scope.Grains); i++ {
		j.report(ctx, float64(i)/float64(len(scope.Grains)))
		kind, key, _ := strings.Cut(scope.Grains[i], "/")
		err = s.deleteAny(ctx, grains.Ref{Kind: kind, Key: key})
	}
	if err != nil {
		return err
	}
	return s.endJob(ctx, status.App, status.Id)
}

func (s *Service) deleteAny(ctx context.Context, g grains.Ref) (err error) {
	if !app.HoldsUserData(g.Kind) {
		err = s.MarkDeletion(ctx, g)
	}
	switch {
	case err != nil:
	case g.Kind == app.EntityKind:
		_, err = s.DeleteGrain(ctx, g.Key)
	case g.Kind == app.ActorKind:
		_, err = s.Actors.DeleteGrain(ctx, g.Key)
	case g.Kind == reviews.Accounts:
		_, err = reviews.Service{Apps: s.Apps, Barrier: s.Barrier}.DeleteAccount(ctx, g.Key)
	default:
		_, err = s.Grains.DeleteGrain(ctx, g)
	}
	return err
}

// findKeys searches the events once for all jobs of an entity that lack their key. It journals the keys that it finds,
// and returns those jobs' requests by id. It ends the others, because the restored moment has nothing of theirs.
func (s *Service) findKeys(ctx context.Context, name, entity string) (map[string]*appv1.DeleteEntityRequest, error) {
	all, err := s.Unfinished(ctx)
	if err != nil {
		return nil, err
	}
	jobs, keys := map[*appv1.ErasureStatus]*pb.Erasure{}, map[uint64]string{}
	for _, status := range all {
		state := &pb.Erasure{}
		if status.App != name || status.Entity != entity {
			continue
		} else if err := s.Grains.Get(ctx, app.ErasureRef(name, status.Id).String(), state); err != nil {
			return nil, err
		}
		if state.Request != nil && state.Request.Key == "" {
			jobs[status], keys[state.Hash] = state, ""
		}
	}
	lost, err := s.searchHashes(ctx, name, entity, keys)
	found := map[string]*appv1.DeleteEntityRequest{}
	for _, status := range all {
		j, state := &job{grains: s.Grains, status: status}, jobs[status]
		switch {
		case err != nil || state == nil:
		case keys[state.Hash] != "":
			state.Request.Key, found[status.Id] = keys[state.Hash], state.Request
			_, err = s.Grains.CommitToAll(ctx, state, j.grain().String())
		case lost[state.Hash] && status.WithOwners:
			status.Failure = "an earlier deletion has removed the key from the person's events, so the restore cannot name it"
			err = j.send(ctx, &pb.ErasureReport{})
		default:
			if _, err = s.logErasure(ctx, state.Hash, state.Request); err == nil { // an earlier backup may have the key
				err = s.endJob(ctx, name, status.Id)
			}
		}
	}
	return found, err
}

// searchHashes fills in the keys of an entity that events name, by their hashes. It also returns the hashes of those
// that events have lost.
func (s *Service) searchHashes(ctx context.Context, name, entity string, keys map[uint64]string,
) (map[uint64]bool, error) {
	if strings.HasPrefix(entity, app.ActorGrain("")) { // only its grain has the key of an actor
		return nil, nil
	}
	a, err := s.Apps.LoadFresh(ctx, name)
	if err != nil {
		return nil, err
	}
	e := cmp.Or(a.Active.Entity(entity), a.Newest().Entity(entity), plan.FindGeneration(a.State, entity))
	if e == nil {
		return nil, answer.InvalidCode(codes.NotFound, registry.UnknownEntity, "entity", "%s is not in the app", entity)
	}
	references, err := s.Locate.References(ctx, a)
	if err != nil {
		return nil, err
	}
	readers, lost := references.Keys(e.GrainName()), map[uint64]bool{}
	for event, err := range (&survey{Service: s, name: name, app: a}).search(ctx, readers, nil) {
		if err != nil {
			return nil, err
		}
		for _, key := range plan.ReadKeys(readers[event.Type], event.Json) {
			hash := app.KeyHash(e.Prefix + key)
			if _, isWanted := keys[hash]; isWanted {
				keys[hash] = strings.Clone(key)
			}
		}
		for _, k := range event.Redacted.GetKeys() {
			lost[k.Hash] = true
		}
	}
	return lost, nil
}
