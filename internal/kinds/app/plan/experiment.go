package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/internal/kinds/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Groups is the number of independent samples of an experiment's variant.
const Groups = 128

const maxNamedEdits = 4

// assign depends only on the allocation, so editing a score moves no visitor. A request without the split's
// key is a unit of its own. The group, the unit's hash and the position among the shares use different bits.
func (r *Ranker) assign(req *RankRequest) (_ *pb.Assignment, unit uint32) {
	key := cmp.Or(r.Request.ListKey(req.Fields, r.Split), req.FirstID())
	hash := r.splitHash(key)
	variant := variantOf(r.allocation, hash)
	if req.Variant != "" {
		variant = spec.Index(r.Variants, req.Variant)
	}
	return &pb.Assignment{Experiment: r.ExperimentID, Split: r.Split, Group: uint32(hash % Groups),
		Variant: uint32(variant), Share: r.Variants[variant].Share}, unitOf(hash)
}

func (r *Ranker) splitHash(key string) uint64 {
	return xxhash.Sum64String("split " + CaseKey(r.Request.app, r.Name, key))
}

func unitOf(hash uint64) uint32 { return max(1, uint32(hash/Groups)) }

// WasSplitBy reports whether a key chose the variant of a stored list. A later version may read another key from the
// same request.
func (r *Ranker) WasSplitBy(ranked *pb.Ranked, key string) bool {
	return key != "" && (ranked.Unit == 0 || ranked.Unit == unitOf(r.splitHash(key)))
}

// experimentID falls back on the id under which earlier releases have stored their counts.
func experimentID(r *appv1.RankSpec) uint64 {
	definition := r.Name + " " + r.Split
	for _, variant := range r.Variants {
		definition += fmt.Sprintf(" %s %q", variant.Name, variant.Score)
	}
	return cmp.Or(r.Experiment, xxhash.Sum64String(definition))
}

// WithExperiments returns a copy of the next spec of an app, in which each ranking continues its experiment or starts a
// new one. The id is stored, so that neither an upgrade nor a reverted edit can change what it covers.
func WithExperiments(app *pb.App, s *appv1.Spec) *appv1.Spec {
	// The content keeps two concurrent applies apart.
	content, _ := s.MarshalVT() // it cannot fail
	next := proto.CloneOf(s)
	for _, r := range next.Rank {
		r.Experiment = xxhash.Sum64(fmt.Append(content, r.Name, " ", app.Revision))
		for _, earlier := range []*appv1.Spec{app.Pending.GetSpec(), app.Active.GetSpec()} {
			running := spec.Find(earlier.GetRank(), r.Name)
			if running != nil && len(rankEdits(earlier, s, r.Name)) == 0 {
				r.Experiment = running.Experiment
			}
		}
	}
	return next
}

// MixesExperiments reports whether a new spec would count changed lists in a running experiment, unless it gets
// [WithExperiments]. The spec before it may be nil.
func MixesExperiments(before, after *appv1.Spec) bool {
	return slices.ContainsFunc(before.GetRank(), func(running *appv1.RankSpec) bool {
		next := spec.Find(after.Rank, running.Name)
		return next != nil && len(running.Variants) > 1 && experimentID(running) == experimentID(next) &&
			len(rankEdits(before, after, running.Name)) > 0
	})
}

// ExperimentWarnings describes the comparisons that a new spec affects. The one before it may be nil.
func ExperimentWarnings(before, after *appv1.Spec) (warnings []string) {
	for _, running := range before.GetRank() {
		next := spec.Find(after.Rank, running.Name)
		if next == nil || len(running.Variants) == 1 {
			continue
		}
		edits := rankEdits(before, after, running.Name)
		named := strings.Join(edits[:min(len(edits), maxNamedEdits)], ", ")
		if len(edits) > maxNamedEdits {
			named += fmt.Sprintf(" and %d more", len(edits)-maxNamedEdits)
		}
		if len(edits) > 0 {
			warnings = append(warnings, fmt.Sprintf("the experiment on %s ends and its counts start again, because its "+
				"lists depend on the change of %s", next.Name, named))
		}
	}
	return warnings
}
