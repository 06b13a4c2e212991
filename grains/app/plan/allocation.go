package plan

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// negligibleShare is above the error of a rounded share, and far below the smallest one.
const negligibleShare = 1e-5

// allocationOf falls back on the assignment of a ranking whose shares have never changed.
func allocationOf(r *appv1.RankSpec) *appv1.Allocation {
	if r.Allocation != nil {
		return r.Allocation
	}
	a, end := &appv1.Allocation{Strata: 1}, 0.0
	if !spec.HasShares(r) {
		a.Strata = uint32(len(r.Variants))
	}
	for i := range r.Variants {
		end += spec.ShareOf(r.Variants, i)
		extend(a, i, end)
	}
	return a
}

// extend gives a variant what lies between the allocation's end and a new one.
func extend(a *appv1.Allocation, variant int, end float64) {
	switch last := len(a.Ends) - 1; {
	case end == 0 || last >= 0 && end <= a.Ends[last]:
	case last >= 0 && a.Variants[last] == uint32(variant):
		a.Ends[last] = end
	default:
		a.Ends, a.Variants = append(a.Ends, end), append(a.Variants, uint32(variant))
	}
}

// VariantOf returns the index of the variant for the hash of a unit.
func (r *Ranker) VariantOf(hash uint64) int {
	a := r.allocation
	stratum := hash / Groups % uint64(a.Strata)
	position := (float64(stratum) + (float64(hash>>40)+0.5)/(1<<24)) / float64(a.Strata)
	i, _ := slices.BinarySearch(a.Ends, position)
	return int(a.Variants[min(i, len(a.Variants)-1)])
}

// WithAllocations returns a copy of the next spec of an app, in which a unit changes its variant only if that shrinks.
func WithAllocations(app *pb.App, s *appv1.Spec) *appv1.Spec {
	next := proto.CloneOf(s)
	for _, r := range next.Rank {
		running := spec.Find(app.Active.GetSpec().GetRank(), r.Name)
		switch {
		case running == nil || len(running.Variants) == 1 || len(r.Variants) == 1:
		case slices.EqualFunc(running.Variants, r.Variants, hasSameUnits):
			r.Allocation = running.Allocation
		default:
			r.Allocation = reallocate(running, r)
		}
	}
	return next
}

func hasSameUnits(a, b *appv1.Variant) bool { return a.Name == b.Name && a.Share == b.Share }

// reallocate lets each variant keep the first of its units, and gives the others to the variants that grow.
func reallocate(running, next *appv1.RankSpec) *appv1.Allocation {
	old := allocationOf(running)
	// Of a variant's new share, kept is what it has already, and lacking the rest.
	kept, lacking := make([]float64, len(next.Variants)), make([]float64, len(next.Variants))
	for i, v := range next.Variants {
		share := spec.ShareOf(next.Variants, i)
		if was := spec.Index(running.Variants, v.Name); was >= 0 {
			kept[i] = min(share, spec.ShareOf(running.Variants, was))
		}
		lacking[i] = share - kept[i]
	}
	a, start := &appv1.Allocation{Strata: old.Strata}, 0.0
	give := func(variant int, due []float64, end float64) {
		if variant < 0 || due[variant] < negligibleShare {
			return
		}
		if start+due[variant] < end-negligibleShare {
			end = start + due[variant]
		}
		due[variant] -= end - start
		start = end
		extend(a, variant, end)
	}
	for i, end := range old.Ends {
		give(spec.Index(next.Variants, running.Variants[old.Variants[i]].Name), kept, end)
		for variant := range lacking {
			give(variant, lacking, end)
		}
	}
	return a
}
