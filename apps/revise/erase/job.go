package erase

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/internal/entry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	// An erasure reports its progress every reportEvery. One that has been silent for silentAfter was interrupted.
	reportEvery, silentAfter = time.Second, 10 * time.Second
	// scopeBytes of a scope fill one record.
	scopeBytes = 256 << 10
)

// job is the journaled part of an erasure, by which a worker can continue it.
type job struct {
	grains   *shardcall.Grains
	status   *appv1.ErasureStatus
	reported time.Time
	// logged is the seq of its record in the app's log of erasures.
	logged uint64
}

// phase is a part of an erasure, with the name that its status shows.
type phase struct {
	name string
	run  func(context.Context) error
}

// erase makes one attempt, in which the sweep follows some phases.
func (s *survey) erase(ctx context.Context, req *appv1.DeleteEntityRequest, steps ...phase) error {
	steps = append(steps, phase{"redacting copies", s.sweep}, phase{"redacting actors", s.sweepActors},
		phase{"redacting messages", s.sweepMessages})
	err := s.startJob(ctx, req)
	for i := 0; err == nil && i < len(steps); i++ {
		s.job.status.Phase, s.job.status.Done = steps[i].name, 0
		err = steps[i].run(ctx)
	}
	if err != nil {
		return err
	}
	if obstacles := s.response.Obstacles; len(obstacles) > 0 {
		s.job.status.Failure = "something keeps the key; repeat the deletion to see what"
		return cmp.Or[error](s.job.send(ctx, &pb.ErasureReport{}), &answer.Refusal{Code: codes.FailedPrecondition,
			Reason: registry.ErasureIncomplete, Message: "the key is erased everywhere else, but " +
				strings.Join(obstacles, "; ") + "; then repeat the deletion"})
	}
	for _, id := range s.jobIDs() {
		err = cmp.Or(err, s.endJob(ctx, s.name, id))
	}
	return err
}

// jobIDs returns that of the erasure, and for a person that of the plain one, which it replaces.
func (s *survey) jobIDs() []string {
	ids := []string{app.ErasureID(s.hash, false)}
	if s.withOwners {
		ids = append(ids, app.ErasureID(s.hash, true))
	}
	return ids
}

func (s *survey) startJob(ctx context.Context, req *appv1.DeleteEntityRequest) error {
	hash := s.hash
	s.job = &job{grains: s.Grains, status: &appv1.ErasureStatus{App: s.name, Id: app.ErasureID(hash, req.WithOwners),
		Entity: req.Entity, WithOwners: req.WithOwners, Phase: "starting"}}
	_, err := s.Grains.CommitToAll(ctx, &pb.Erasure{Request: req, Hash: hash}, s.job.grain().String())
	if err == nil {
		err = s.job.send(ctx, &pb.ErasureReport{Started: true})
	}
	if err != nil {
		return err
	}
	s.job.logged, err = s.logErasure(ctx, hash, req)
	return err
}

func (s *Service) endJob(ctx context.Context, name, id string) error {
	_, err := s.Grains.DeleteGrain(ctx, app.ErasureRef(name, id))
	if err != nil && answer.Of(err).Code != codes.NotFound {
		return err
	}
	ended := &job{grains: s.Grains, status: &appv1.ErasureStatus{App: name, Id: id}}
	return ended.send(ctx, &pb.ErasureReport{Ended: true})
}

func (j *job) grain() grains.Ref { return app.ErasureRef(j.status.App, j.status.Id) }

func (j *job) send(ctx context.Context, e *pb.ErasureReport) error {
	e.Status, j.reported = j.status, j.grains.Clock.Now()
	_, err := j.grains.CommitToAll(ctx, e, app.ErasuresGrain)
	return err
}

// report accepts a nil job. A lost report only makes a worker help.
func (j *job) report(ctx context.Context, done float64) {
	if j != nil && j.grains.Clock.Now().Sub(j.reported) >= reportEvery {
		j.status.Done = done
		_ = j.send(ctx, &pb.ErasureReport{})
	}
}

// recallScope adds what earlier attempts have found, because they may have deleted what led to it. Others may have used
// a text or a key since, so the texts are checked again, and a grain counts only if it is gone.
func (s *survey) recallScope(ctx context.Context) error {
	for _, id := range s.jobIDs() {
		err := s.Grains.FoldInputs(ctx, app.ErasureKind, app.ErasureRef(s.name, id).Key, new(uint64),
			func(r *entry.Record) error {
				if r.Event != string(proto.MessageName(s.scope)) {
					return nil
				}
				earlier := &pb.Scope{}
				if err := earlier.UnmarshalVT(r.Payload); err != nil {
					return err
				}
				return s.addEarlier(ctx, earlier)
			})
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *survey) addEarlier(ctx context.Context, earlier *pb.Scope) error {
	for _, r := range earlier.Rules {
		s.scope.Rules = withRule(s.scope.Rules, r)
	}
	for _, text := range earlier.Texts {
		s.values[text] = true
	}
	for _, key := range earlier.Reached {
		s.named[key] = true
	}
	s.scope.Events, s.scope.Actors = append(s.scope.Events, earlier.Events...), append(s.scope.Actors, earlier.Actors...)
	for _, grain := range earlier.Grains {
		get, err := s.Grains.StartGet(ctx, grain)()
		if err != nil && answer.Of(err).Reason != answer.LogicMissing { // a suspended grain cannot be read
			return err
		}
		if err == nil && get.Seq == 0 {
			s.scope.Grains = append(s.scope.Grains, grain)
		}
	}
	return nil
}

// saveScope journals the scope and the keys that the erased events have reached.
func (s *survey) saveScope(ctx context.Context) error {
	parts, size := []*pb.Scope{{Rules: s.scope.Rules}}, 0
	all := &pb.Scope{Texts: s.scope.Texts, Grains: s.scope.Grains, Events: s.scope.Events, Actors: s.scope.Actors,
		Reached: slices.Collect(maps.Keys(s.named))}
	for _, list := range []func(*pb.Scope) *[]string{
		func(s *pb.Scope) *[]string { return &s.Texts }, func(s *pb.Scope) *[]string { return &s.Grains },
		func(s *pb.Scope) *[]string { return &s.Events }, func(s *pb.Scope) *[]string { return &s.Actors },
		func(s *pb.Scope) *[]string { return &s.Reached },
	} {
		for _, element := range sorted(*list(all)) {
			if size += len(element); size > scopeBytes {
				parts, size = append(parts, &pb.Scope{}), len(element)
			}
			last := list(parts[len(parts)-1])
			*last = append(*last, element)
		}
	}
	for _, part := range parts {
		if _, err := s.Grains.CommitToAll(ctx, part, s.job.grain().String()); err != nil {
			return err
		}
	}
	return nil
}

func sorted(all []string) []string { return slices.Compact(slices.Sorted(slices.Values(all))) }

// deleteGrains deletes a grain only after those that a repeated survey could not find without it.
func (s *survey) deleteGrains(ctx context.Context) error {
	for _, step := range []func(context.Context) error{s.saveScope, s.remember, s.confirmOwners, s.logParts,
		s.sweepFeeds, s.logForCopies} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	e := s.newErasure(s.name)
	e.job = s.job
	_, err := e.deleteGrains(ctx, s.deletedKeys()...)
	for _, owner := range s.keptGrains() {
		if err == nil {
			err = s.closeFound(ctx, e, owner)
		}
	}
	for i := 0; err == nil && i < len(s.unmarked); i++ {
		_, err = s.Grains.DeleteGrain(ctx, grains.Ref{Kind: app.EntityKind, Key: s.unmarked[i]})
	}
	for _, name := range s.scope.Grains {
		if key, isActor := strings.CutPrefix(name, app.ActorGrain("")); isActor && err == nil {
			_, err = s.Actors.DeleteGrain(ctx, key)
		}
	}
	if err != nil {
		return err
	}
	return s.markPerson(ctx)
}
