package registry

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/rollout"
	"github.com/granary-dev/granary/grains/app/spec"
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

// TrainerOf returns the grain that trains a learnt model.
func TrainerOf(v *pb.Version, m *appv1.ModelSpec) grains.Ref {
	label := v.Labels[spec.Index(v.Spec.Labels, m.Label)]
	return grains.Ref{Kind: app.LearnerKind, Key: plan.LabelKey(v.Spec.App, label.Id)}
}

func inputsOf(v *pb.Version, m *appv1.ModelSpec) []uint32 {
	return spec.Find(plan.Training(v.Spec, spec.Find(v.Spec.Labels, m.Label)).Models, m.Name).Columns
}

// checkPins refuses a version with a pin that it could not serve. An unchanged pin needs no trainer, whose shard
// may be unavailable during an urgent edit. The active version may be nil.
func (r *Registry) checkPins(ctx context.Context, active, v *pb.Version) error {
	for _, m := range v.Spec.Models {
		if m.Pin == 0 {
			continue
		}
		old := spec.Find(active.GetSpec().GetModels(), m.Name)
		if old.GetPin() == m.Pin && TrainerOf(active, old) == TrainerOf(v, m) &&
			slices.Equal(inputsOf(active, old), inputsOf(v, m)) {
			continue
		}
		err := r.CheckTraining(ctx, v, m, m.Pin)
		if err != nil {
			return err
		}
	}
	return nil
}

// CheckTraining checks that a training is kept, and that a version has all its inputs.
func (r *Registry) CheckTraining(ctx context.Context, v *pb.Version, m *appv1.ModelSpec, number uint32) error {
	trainer := TrainerOf(v, m)
	res, err := keptMethod.OnGrain(ctx, r.Grains.Caller, trainer, &pb.ModelsRequest{Key: trainer.Key})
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
			"training %d of %s needs an input that the file has changed or removed; restore that input, or choose "+
				"another training or none", number, m.Name)}
	}
	return nil
}

// LearntModels returns the models of a file that are not imported. The file may be nil.
func LearntModels(file *appv1.Spec) []*appv1.ModelSpec {
	return slices.DeleteFunc(slices.Clone(file.GetModels()), func(m *appv1.ModelSpec) bool { return m.Label == "" })
}
