package apptest

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	treesv1 "github.com/granary-dev/granary/proto/granary/trees/v1"
)

// setScores replaces some models by ones without trees that give a constant score. Without scores, it restores them.
func (n *node) setScores(ctx context.Context, models, scores map[string]float64) (failed error) {
	for _, name := range slices.Sorted(maps.Keys(models)) {
		failed = cmp.Or(failed, n.setModels(ctx, spec.Find(n.app.Active.Spec.Models, name), scores))
	}
	return failed
}

// setModels fills the grain that holds a model. The learnt models of a label share one.
func (n *node) setModels(ctx context.Context, m *appv1.ModelSpec, scores map[string]float64) error {
	key, set := plan.ModelKey(n.name, m.Digest), &pb.SetModels{}
	if m.Label != "" {
		key = registry.TrainerOf(n.app.State.Active, m).Key
	}
	for _, held := range n.app.Active.Spec.Models {
		trees := n.imported[held.Name]
		if score, given := scores[held.Name]; given {
			trees = &treesv1.Ensemble{Bias: score, Inputs: trees.GetInputs()}
		}
		if trees != nil && held.Label == m.Label && held.Digest == m.Digest {
			set.Models = append(set.Models, &pb.Model{Name: held.Name, Trees: trees})
		}
	}
	return n.Grains.Ask(ctx, app.ModelGrain(key), set, nil)
}
