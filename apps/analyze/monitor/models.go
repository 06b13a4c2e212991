package monitor

import (
	"context"
	"fmt"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/rollout"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/problem"
	"github.com/granary-dev/granary/internal/spelling"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	treesv1 "github.com/granary-dev/granary/proto/granary/trees/v1"
)

var modelsMethod = shardcall.NewPeek("granary.entity.v1/Models",
	func(p actors.Peeker, req *pb.ModelsRequest) (*pb.Models, error) {
		state, _, _, err := p.State(app.ModelKind, req.Key)
		if err != nil {
			return nil, err
		}
		res := &pb.Models{Histories: state.(*pb.Models).Histories}
		for _, m := range state.(*pb.Models).Models {
			if m.Name == "" {
				m = &pb.Model{Trees: &treesv1.Ensemble{Transform: m.Trees.GetTransform()}}
			}
			res.Models = append(res.Models, m)
		}
		return res, nil
	})

// AcceptTraining is AppService.AcceptTraining. It returns once every node serves the result.
func (s *Service) AcceptTraining(ctx context.Context, req *appv1.AcceptTrainingRequest,
) (*appv1.AcceptTrainingResponse, error) {
	a, err := s.Apps.LoadFresh(ctx, req.App)
	if err != nil {
		return nil, err
	}
	learnt := registry.LearntModels(a.Active.Spec)
	m := spec.Find(learnt, req.Model)
	if m == nil {
		return nil, answer.InvalidCode(codes.NotFound, registry.UnknownTraining, "model", "%s",
			spelling.Unknown("learnt model", req.Model, spec.Names(learnt)))
	}
	if m.Pin != 0 {
		return nil, answer.Invalid(answer.MalformedRequest, "model",
			"%s is pinned to training %d; change or remove pin in the app's file", m.Name, m.Pin)
	}
	err = s.Apps.CheckTraining(ctx, a.Active.Version, m, req.Training)
	if next := spec.Find(registry.LearntModels(a.State.Pending.GetSpec()), m.Name); err != nil && next != nil &&
		registry.TrainerOf(a.State.Pending, next) == registry.TrainerOf(a.State.Active, m) {
		err = s.Apps.CheckTraining(ctx, a.State.Pending, next, req.Training)
	}
	if err != nil {
		return nil, err
	}
	trainer, history := registry.TrainerOf(a.Active.Version, m), &appv1.ModelHistory{}
	err = s.Grains.Ask(ctx, trainer.String(), &pb.Assess{Model: m.Name, Training: req.Training}, history)
	if err != nil {
		return nil, err
	}
	if history.Baseline != req.Training {
		return nil, answer.Outcome(actors.Unavailable, "the training was not accepted, because the app could not be read")
	}
	err = s.Barrier.AwaitGrains(ctx, trainer.Kind, []string{trainer.Key}, nil)
	if err != nil {
		return nil, err
	}
	s.Grains.Clock.Wait(ctx, nil, app.MaxAge)
	return &appv1.AcceptTrainingResponse{History: history}, nil
}

// modelHistories reads the model grains, because a trainer's state is large.
func (s *Service) modelHistories(ctx context.Context, v *plan.Version) (all []*appv1.ModelHistory, _ error) {
	for _, m := range registry.LearntModels(v.Spec) {
		if spec.Find(all, m.Name) != nil { // it shares its label with an earlier model
			continue
		}
		grain := grains.Ref{Kind: app.ModelKind, Key: registry.TrainerOf(v.Version, m).Key}
		res, err := modelsMethod.OnGrain(ctx, s.Grains.Caller, grain, &pb.ModelsRequest{Key: grain.Key})
		if err != nil {
			return nil, err
		}
		all = append(all, res.Histories...)
	}
	return all, nil
}

// ModelProblem returns what an operator has to do about a model of an app, if anything. The history may be nil.
func ModelProblem(name string, h *appv1.ModelHistory) (_ problem.Problem, found bool) {
	p := problem.Problem{Condition: modelHeld, Subject: name + "/" + h.GetName()}
	switch {
	case h != nil && h.Live == 0:
		p.Message = fmt.Sprintf("app %s: model %s is off: %s", name, h.Name, h.HoldReason)
		p.Remedy = fmt.Sprintf("send correct labels, or restore a training with granary app accept %s %s TRAINING",
			name, h.Name)
	case h.GetPin() != 0 && h.Pin != h.Live:
		p.Message = fmt.Sprintf("app %s: model %s serves training %d, because the pinned training %d is no longer kept",
			name, h.Name, h.Live, h.Pin)
		p.Remedy = "change or remove pin in the app's file"
	case h.GetHoldReason() != "":
		p.Message = fmt.Sprintf("app %s: model %s is held at training %d: %s", name, h.Name, h.Live, h.HoldReason)
		p.Remedy = fmt.Sprintf("undo wrong labels with granary import undo, or run granary app accept %s %s %d",
			name, h.Name, rollout.Newest(h).Number)
	}
	return p, p.Message != ""
}
