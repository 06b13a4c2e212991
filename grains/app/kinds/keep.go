package kinds

import (
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/listkind"
	"github.com/granary-dev/granary/grains/app/kinds/trainerkind"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// KeptLookup leads to the grains of which every node keeps a copy: all apps, the lists of those that decide or rank,
// and the models of decisions.
func KeptLookup() grains.Lookup {
	return grains.Lookup{Grain: grains.Ref{Kind: app.IndexKind, Key: app.IndexKey}, Then: keptApps}
}

func keptApps(_ string, _, index proto.Message) (lookups []grains.Lookup) {
	for _, listing := range index.(*pb.Index).Apps {
		lookups = append(lookups, grains.Lookup{Grain: app.RegistryRef(listing.Name), Then: keptOfApp})
	}
	return lookups
}

func keptOfApp(name string, _, app proto.Message) []grains.Lookup {
	s := app.(*pb.App).Active.GetSpec()
	if len(s.GetDecide())+len(s.GetRank()) == 0 {
		return nil
	}
	return append([]grains.Lookup{listkind.Lookup(name, s, false)}, keptModels(name, app.(*pb.App).Active)...)
}

// keptModels includes the labels without a model, whose samplers are in the same grains.
func keptModels(name string, v *pb.Version) (lookups []grains.Lookup) {
	if len(v.Spec.Decide) == 0 {
		return nil
	}
	for i, l := range v.Labels {
		if !v.Spec.Labels[i].Fact {
			lookups = append(lookups, trainerkind.SamplerLookup(name, l.Id))
		}
	}
	for _, m := range v.Spec.Models {
		if m.Label == "" {
			lookups = append(lookups, grains.Lookup{Grain: app.ModelRef(plan.ModelKey(name, m.Digest))})
		}
	}
	return lookups
}
