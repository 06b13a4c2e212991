package erase

import (
	"context"
	"errors"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// ListErasures is AppService.ListErasures.
func (s *Service) ListErasures(ctx context.Context, req *appv1.ListErasuresRequest,
) (*appv1.ListErasuresResponse, error) {
	all, err := s.Unfinished(ctx)
	isOther := func(e *appv1.ErasureStatus) bool { return e.App != req.App }
	return &appv1.ListErasuresResponse{Erasures: slices.DeleteFunc(all, isOther)}, err
}

// Unfinished returns the erasures of all apps that are running, were interrupted or have failed.
func (s *Service) Unfinished(ctx context.Context) ([]*appv1.ErasureStatus, error) {
	if _, err := s.Grains.Kind(app.ErasuresKind); err != nil { // the node runs no apps
		return nil, nil
	}
	state := &pb.Erasures{}
	err := s.Grains.Get(ctx, app.ErasuresGrain, state)
	return state.Erasures, err
}

// addInterrupted adds a worker for each erasure that has not failed. It acts once nobody else reports progress.
func (s *Service) addInterrupted(ctx context.Context, workers map[string]func(context.Context) error) error {
	all, err := s.Unfinished(ctx)
	for _, e := range all {
		if e.Failure == "" {
			workers["erasure "+e.Id+" of "+e.App] = func(ctx context.Context) error { return s.watch(ctx, e.App, e.Id) }
		}
	}
	return err
}

func (s *Service) watch(ctx context.Context, name, id string) error {
	var last int64
	for since := s.Grains.Clock.Now(); ctx.Err() == nil; s.Grains.Clock.Wait(ctx, nil, reportEvery) {
		all, err := s.Unfinished(ctx)
		i := slices.IndexFunc(all, func(e *appv1.ErasureStatus) bool { return e.App == name && e.Id == id })
		if err != nil || i < 0 || all[i].Failure != "" {
			return err
		}
		if all[i].Reported != last { // the clocks of two nodes may differ
			last, since = all[i].Reported, s.Grains.Clock.Now()
		}
		if all[i].Phase == "" || s.Grains.Clock.Now().Sub(since) >= silentAfter {
			return s.Resume(ctx, all[i])
		}
	}
	return ctx.Err()
}

func (s *Service) repeat(ctx context.Context, req *appv1.DeleteEntityRequest) (err error) {
	if actor, isActor := strings.CutPrefix(req.Entity, app.ActorGrain("")); isActor {
		_, err = s.DeleteActor(ctx, &appv1.DeleteActorRequest{App: req.App, Actor: actor, Key: req.Key})
	} else {
		_, err = s.DeleteEntity(ctx, req)
	}
	return err
}

// Resume makes another attempt at an erasure. It records a failure that a repeat would not cure.
func (s *Service) Resume(ctx context.Context, status *appv1.ErasureStatus) error {
	state := &pb.Erasure{}
	err := s.Grains.Get(ctx, app.ErasureRef(status.App, status.Id).String(), state)
	if err == nil && state.Request != nil {
		err = s.attempt(ctx, status, state.Request)
	}
	refusal, isRefusal := errors.AsType[*answer.Refusal](err)
	switch {
	case err == nil && state.Request == nil, isRefusal && refusal.Reason == answer.UnknownApp:
		return s.endJob(ctx, status.App, status.Id)
	case !isRefusal:
		return err
	case refusal.Reason == registry.ErasureIncomplete:
		return nil
	case refusal.Code == codes.NotFound || refusal.Code == codes.InvalidArgument:
		status.Failure = "the app no longer has this entity or key"
		return (&job{grains: s.Grains, status: status}).send(ctx, &pb.ErasureReport{})
	}
	return err
}
