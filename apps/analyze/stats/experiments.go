package stats

import (
	"slices"
	"strconv"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/tally"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Experiments reports the active experiments, even before their first list, and then the earlier ones.
func Experiments(active *plan.Version, t *pb.Tally) (all []*appv1.Experiment) {
	counted := tally.Experiments(t)
	for _, declared := range active.Spec.Rank {
		id := active.Event(declared.Name).Ranker.ExperimentID
		counts := tally.Experiment{FirstVersion: active.Number, LastVersion: active.Number}
		i := slices.IndexFunc(counted, func(e tally.Experiment) bool { return e.Counts[0].Assignment.GetExperiment() == id })
		if i >= 0 {
			counts = counted[i]
			counted = slices.Delete(counted, i, i+1)
		}
		e := &appv1.Experiment{Id: ExperimentID(id), Event: declared.Name, Split: declared.Split, Active: true}
		for _, v := range declared.Variants {
			e.Variants = append(e.Variants, &appv1.VariantStats{Name: v.Name, Share: v.Share})
		}
		fillExperiment(e, counts, active)
		all = append(all, e)
	}
	for _, counts := range counted {
		first := counts.Counts[0]
		e := &appv1.Experiment{Id: ExperimentID(first.Assignment.GetExperiment()), Event: first.Event,
			Split: first.Assignment.GetSplit()}
		fillExperiment(e, counts, active)
		all = append(all, e)
	}
	return all
}

// ExperimentID returns a stored id as text, because JSON numbers lose its last digits.
func ExperimentID(id uint64) string { return strconv.FormatUint(id, 16) }

func fillExperiment(e *appv1.Experiment, counts tally.Experiment, active *plan.Version) {
	e.FirstVersion, e.LastVersion = counts.FirstVersion, counts.LastVersion
	for _, c := range counts.Counts {
		v := findOrAdd(&e.Variants, &appv1.VariantStats{Name: c.Variant, Share: c.Assignment.GetShare()},
			func(v *appv1.VariantStats) bool { return v.Name == c.Variant })
		v.Lists += c.Lists
		v.Items += c.Items
		v.Fallbacks += c.Fallbacks
		v.Degraded += c.Degraded
		v.Failed += c.Failed
	}
	labels := slices.DeleteFunc(slices.Clone(active.Labels), func(l *plan.Label) bool {
		return l.Event != e.Event && l.Event != spec.ShownEvent(e.Event)
	})
	metrics := len(labels)
	for _, label := range labels {
		if spec.HasAmount(label.LabelSpec) {
			metrics++
		}
	}
	arms := armsOf(e, counts.Counts)
	for _, label := range labels {
		addRates(e, arms, active.Spec, label, metrics*(len(arms)-1))
	}
}

// addRates judges by unit, because a variant also affects how many lists its visitors ask for.
func addRates(e *appv1.Experiment, arms []arm, file *appv1.Spec, label *plan.Label, comparisons int) {
	var control measures
	for i, v := range e.Variants {
		m := arms[i].measure(label.Id)
		rate := &appv1.VariantRate{Label: label.Name, Positives: m.perList.positives, Rate: m.perList.rate(),
			PerUnit: m.perUnit.rate()}
		amount := &appv1.VariantAmount{Sum: RoundAmount(m.amountPerUnit.sum), PerUnit: m.amountPerUnit.estimate()}
		if i == 0 {
			control = m
		} else {
			rate.Difference, _ = m.perList.compare(control.perList, comparisons)
			rate.PerUnitDifference, rate.Verdict = m.perUnit.compare(control.perUnit, comparisons)
			amount.PerUnitDifference, amount.Verdict = m.amountPerUnit.compare(control.amountPerUnit, comparisons)
		}
		switch {
		case v.Units == nil: // the verdicts hold, but the scale is unknown
			rate.PerUnit, rate.PerUnitDifference = nil, nil
			amount.PerUnit, amount.PerUnitDifference = nil, nil
		case e.UnitsEstimated: // these intervals would omit the error of the estimate
			rate.PerUnit = &appv1.Estimate{Value: m.perUnit.value}
			amount.PerUnit = &appv1.Estimate{Value: m.amountPerUnit.value}
		}
		if spec.HasAmount(label.LabelSpec) {
			amount.Currency, amount.AnyCurrency = spec.LabelCurrency(file, label.LabelSpec)
			rate.Amount = amount
		}
		v.Rates = append(v.Rates, rate)
	}
}
