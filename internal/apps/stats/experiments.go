package stats

import (
	"slices"

	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	"github.com/granary-dev/granary/internal/kinds/app/tally"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Experiments reports the active experiments, even before their first list, and then the earlier ones.
func Experiments(active *plan.Version, t *pb.Tally) (all []*appv1.Experiment) {
	counted := tally.Experiments(t)
	for _, declared := range active.Spec.Rank {
		id := active.Event(declared.Name).Ranker.Experiment
		counts := tally.Experiment{FirstVersion: active.Number, LastVersion: active.Number}
		i := slices.IndexFunc(counted, func(e tally.Experiment) bool { return e.Counts[0].Assignment.GetExperiment() == id })
		if i >= 0 {
			counts = counted[i]
			counted = slices.Delete(counted, i, i+1)
		}
		e := &appv1.Experiment{Event: declared.Name, Split: declared.Split, Active: true}
		for _, v := range declared.Variants {
			e.Variants = append(e.Variants, &appv1.VariantStats{Name: v.Name})
		}
		fillExperiment(e, counts, active)
		all = append(all, e)
	}
	for _, counts := range counted {
		e := &appv1.Experiment{Event: counts.Counts[0].Event, Split: counts.Counts[0].Assignment.GetSplit()}
		fillExperiment(e, counts, active)
		all = append(all, e)
	}
	return all
}

func fillExperiment(e *appv1.Experiment, counts tally.Experiment, active *plan.Version) {
	e.FirstVersion, e.LastVersion = counts.FirstVersion, counts.LastVersion
	for _, c := range counts.Counts {
		v := findOrAdd(&e.Variants, &appv1.VariantStats{Name: c.Variant},
			func(v *appv1.VariantStats) bool { return v.Name == c.Variant })
		v.Lists += c.Lists
		v.Items += c.Items
		v.Fallbacks += c.Fallbacks
		v.Degraded += c.Degraded
		v.Failed += c.Failed
	}
	for _, label := range active.Labels {
		if label.Event != e.Event && label.Event != spec.ShownEvent(e.Event) {
			continue
		}
		var control ratio
		for i, v := range e.Variants {
			r := ratioOf(groupsOf(counts.Counts, v.Name, label.Id))
			rate := &appv1.VariantRate{Label: label.Name, Positives: int64(r.positives), Rate: r.estimate()}
			if i == 0 {
				control = r
			} else {
				rate.Difference, rate.Verdict = r.compare(control, len(e.Variants)-1)
			}
			v.Rates = append(v.Rates, rate)
		}
	}
}

func groupsOf(counts []*pb.ListCount, variant string, label uint32) (groups []group) {
	for _, c := range counts {
		if c.Variant != variant || c.Lists == 0 { // a label may reach its tally before the list does
			continue
		}
		g := group{lists: float64(c.Lists)}
		for _, l := range c.Labels {
			if l.Label == label {
				g.positives = float64(max(0, l.Positives))
			}
		}
		groups = append(groups, g)
	}
	return groups
}
