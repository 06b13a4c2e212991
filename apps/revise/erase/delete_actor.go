package erase

import (
	"context"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/actorkind"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// DeleteActor is ActorService.DeleteActor.
func (s *Service) DeleteActor(ctx context.Context, req *appv1.DeleteActorRequest) (*appv1.DeleteActorResponse, error) {
	res, err := s.Actors.Delete(ctx, req)
	if err != nil {
		return nil, err
	}
	return res, s.eraseActor(ctx, req)
}

// eraseActor removes a deleted actor's key from other grains. Its name is all that the scope needs.
func (s *Service) eraseActor(ctx context.Context, req *appv1.DeleteActorRequest) error {
	a, err := s.Apps.LoadFresh(ctx, req.App)
	if err != nil {
		return err
	}
	key := actorkind.Prefix(req.App, req.Actor) + req.Key
	grain := app.ActorGrain(key)
	v := &survey{Service: s, name: req.App, app: a, hash: app.ActorHash(key), response: &appv1.DeleteEntityResponse{},
		scope: &pb.Scope{App: req.App, Key: req.Key, Grains: []string{grain}, Actors: []string{grain}}}
	job := &appv1.DeleteEntityRequest{App: req.App, Entity: app.ActorGrain(req.Actor), Key: req.Key}
	return explainFailure(v.erase(ctx, job, phase{"searching the history", v.recallScope}))
}
