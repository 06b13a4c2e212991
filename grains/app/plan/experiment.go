package plan

import (
	"cmp"
	"fmt"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Groups is the number of independent samples of an experiment's variant.
const Groups = 128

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
			if running != nil && len(RankEdits(earlier, s, r.Name)) == 0 {
				r.Experiment = running.Experiment
			}
		}
	}
	return next
}
