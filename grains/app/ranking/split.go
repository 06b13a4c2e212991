package ranking

import (
	"cmp"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// assign depends only on the allocation, so editing a score moves no visitor. A request without the split's
// key is a unit of its own. The group, the unit's hash and the position among the shares use different bits.
func (req *Request) assign() (_ *pb.Assignment, unit uint32) {
	r := req.ranker
	key := cmp.Or(r.Request.ListKey(req.Fields, r.Split), req.firstID())
	hash := splitHash(r, key)
	variant := r.VariantOf(hash)
	if req.Variant != "" {
		variant = spec.Index(r.Variants, req.Variant)
	}
	return &pb.Assignment{Experiment: r.ExperimentID, Split: r.Split, Group: uint32(hash % plan.Groups),
		Variant: uint32(variant), Share: r.Variants[variant].Share}, unitOf(hash)
}

func splitHash(r *plan.Ranker, key string) uint64 {
	return xxhash.Sum64String("split " + plan.CaseKey(r.Version.Spec.App, r.Name, key))
}

func unitOf(hash uint64) uint32 { return max(1, uint32(hash/plan.Groups)) }

// WasSplitBy reports whether a key chose the variant of a stored list. A later version may read another key from the
// same request.
func WasSplitBy(r *plan.Ranker, ranked *pb.Ranked, key string) bool {
	return key != "" && (ranked.Unit == 0 || ranked.Unit == unitOf(splitHash(r, key)))
}
