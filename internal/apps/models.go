package apps

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/apps/capability"
	"github.com/granary-dev/granary/internal/base/problem"
	"github.com/granary-dev/granary/internal/base/spelling"
	"github.com/granary-dev/granary/internal/cluster/shardcall"
	"github.com/granary-dev/granary/internal/kinds/app"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/kinds/app/rollout"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// UnknownTraining is the reason for a training that cannot be pinned or accepted.
const UnknownTraining = "UNKNOWN_TRAINING"

// keptMethod returns a trainer's kept models without their trees.
var keptMethod = shardcall.NewPeek("granary.entity.v1/KeptModels",
	func(p actors.Peeker, req *pb.ModelsRequest) (*pb.Rollout, error) {
		state, _, _, err := p.State(app.LearnerKind, req.Key)
		if err != nil {
			return nil, err
		}
		res := &pb.Rollout{}
		for _, m := range state.(*pb.Trainer).Rollout.GetKept() {
			res.Kept = append(res.Kept, &pb.KeptModel{Name: m.Name, Training: m.Training, Columns: m.Columns})
		}
		return res, nil
	})

func trainerOf(v *pb.Version, m *appv1.ModelSpec) grains.Ref {
	label := v.Labels[spec.Index(v.Spec.Labels, m.Label)]
	return grains.Ref{Kind: app.LearnerKind, Key: plan.LabelKey(v.Spec.App, label.Id)}
}

func inputsOf(v *pb.Version, m *appv1.ModelSpec) []uint32 {
	return spec.Find(plan.Training(v.Spec, spec.Find(v.Spec.Labels, m.Label)).Models, m.Name).Columns
}

// checkPins refuses a version with a pin that it could not serve. An unchanged pin needs no trainer, whose shard
// may be unavailable during an urgent edit. The active version may be nil.
func (s *Service) checkPins(ctx context.Context, active, v *pb.Version) error {
	for _, m := range v.Spec.Models {
		if m.Pin == 0 {
			continue
		}
		old := spec.Find(active.GetSpec().GetModels(), m.Name)
		if old.GetPin() == m.Pin && trainerOf(active, old) == trainerOf(v, m) &&
			slices.Equal(inputsOf(active, old), inputsOf(v, m)) {
			continue
		}
		err := s.checkTraining(ctx, v, m, m.Pin)
		if err != nil {
			return err
		}
	}
	return nil
}

// checkTraining checks that a training is kept, and that a version has all its inputs.
func (s *Service) checkTraining(ctx context.Context, v *pb.Version, m *appv1.ModelSpec, number uint32) error {
	if !capability.KeptTrainings.ActiveIn(s.Grains.Catalog) {
		return shardcall.UpgradePending()
	}
	trainer := trainerOf(v, m)
	res, err := keptMethod.OnGrain(ctx, s.Grains.Caller, trainer, &pb.ModelsRequest{Key: trainer.Key})
	if err != nil {
		return err
	}
	kept := rollout.Model(res.Kept, m.Name, number)
	if kept == nil {
		return &answer.Refusal{Code: codes.NotFound, Reason: UnknownTraining, Message: fmt.Sprintf(
			"the model %s has no training %d to pin or accept; see granary app models %s", m.Name, number, v.Spec.App)}
	}
	if rollout.LacksInput(kept, inputsOf(v, m)) {
		return &answer.Refusal{Code: codes.NotFound, Reason: UnknownTraining, Message: fmt.Sprintf(
			"training %d of %s needs an input that the file has changed or removed; restore that input", number, m.Name)}
	}
	return nil
}

// AcceptTraining is AppService.AcceptTraining. It returns once every node serves the result.
func (s *Service) AcceptTraining(ctx context.Context, req *appv1.AcceptTrainingRequest,
) (*appv1.AcceptTrainingResponse, error) {
	a, err := s.LoadFresh(ctx, req.App)
	if err != nil {
		return nil, err
	}
	learnt := LearntModels(a.Active.Spec)
	m := spec.Find(learnt, req.Model)
	if m == nil {
		return nil, answer.InvalidCode(codes.NotFound, UnknownTraining, "model", "%s",
			spelling.Unknown("learnt model", req.Model, spec.Names(learnt)))
	}
	if m.Pin != 0 {
		return nil, answer.Invalid(answer.MalformedRequest, "model",
			"%s is pinned to training %d; change or remove pin in the app's file", m.Name, m.Pin)
	}
	err = s.checkTraining(ctx, a.Active.Version, m, req.Training)
	if err != nil {
		return nil, err
	}
	trainer, history := trainerOf(a.Active.Version, m), &appv1.ModelHistory{}
	err = s.Grains.Ask(ctx, trainer.String(), &pb.Assess{Model: m.Name, Training: req.Training}, history)
	if err != nil {
		return nil, err
	}
	if history.Baseline != req.Training {
		return nil, answer.Outcome(actors.Unavailable, "the training was not accepted, because the app could not be read")
	}
	err = s.awaitGrains(ctx, trainer.Kind, []string{trainer.Key}, nil)
	if err != nil {
		return nil, err
	}
	s.Grains.Clock.Wait(ctx, nil, app.MaxAge)
	return &appv1.AcceptTrainingResponse{History: history}, nil
}

// LearntModels returns the models of a file that are not imported. The file may be nil.
func LearntModels(file *appv1.Spec) []*appv1.ModelSpec {
	return slices.DeleteFunc(slices.Clone(file.GetModels()), func(m *appv1.ModelSpec) bool { return m.Label == "" })
}

// modelHistories reads the model grains, because a trainer's state is large.
func (s *Service) modelHistories(ctx context.Context, v *plan.Version) (all []*appv1.ModelHistory, _ error) {
	for _, m := range LearntModels(v.Spec) {
		if spec.Find(all, m.Name) != nil { // it shares its label with an earlier model
			continue
		}
		grain := grains.Ref{Kind: app.ModelKind, Key: trainerOf(v.Version, m).Key}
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
	p := problem.Problem{Condition: "app_model_held", Subject: name + "/" + h.GetName()}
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
