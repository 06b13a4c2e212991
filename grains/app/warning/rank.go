package warning

import (
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/excerpt"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// maxNames bounds the items that one message lists.
const maxNames = 4

func rankHarms(before, after *appv1.Spec) (harms texts) {
	for _, old := range before.Rank {
		next := spec.Find(after.Rank, old.Name)
		if next == nil {
			harms.add("%s events are no longer ranked, so their requests fail", old.Name)
			continue
		}
		was, is := spec.EntityOf(before, old.Each), spec.EntityOf(after, next.Each)
		if plan.GrainName(was) != plan.GrainName(is) || was.Generation != is.Generation {
			harms.add("the items in the stored lists of %s were old keys of %s, and will count as new keys of %s; if those "+
				"are different things, rank a new event instead", old.Name, old.Each, next.Each)
		}
	}
	return append(harms, OfExperiments(before, after)...)
}

// OfExperiments describes the comparisons that a new spec ends.
func OfExperiments(before, after *appv1.Spec) []string {
	var harms texts
	for _, running := range before.Rank {
		if spec.Index(after.Rank, running.Name) < 0 || len(running.Variants) == 1 {
			continue
		}
		if edits := plan.RankEdits(before, after, running.Name); len(edits) > 0 {
			harms.add("the experiment on %s ends and its counts start again, because its lists depend on the change of %s",
				running.Name, excerpt.List(edits, maxNames))
		}
	}
	return harms
}
