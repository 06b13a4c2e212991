package backtest

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// A curve has the round thresholds, and curveSteps even ones.
const maxCurves, curveSteps = 4, 20

// curve varies the threshold of one rule, while the lists and the other rules apply.
type curve struct {
	rule       *appv1.RuleSpec
	model      int
	current    float64
	inclusive  bool
	thresholds []float64
}

func curvesOf(d *plan.Decider, models []*appv1.BacktestModel) (curves []curve) {
	for _, rule := range d.Rules {
		for i, m := range models {
			current, ok := thresholdOf(rule, m.Name)
			if !ok || current > 1 || m.Thresholds == nil || len(curves) == maxCurves {
				continue
			}
			thresholds := append([]float64{current}, RoundThresholds...)
			for step := range curveSteps {
				thresholds = append(thresholds, float64(step+1)/curveSteps)
			}
			slices.Sort(thresholds)
			curves = append(curves, curve{rule, i, current, strings.Contains(rule.When, ">="), slices.Compact(thresholds)})
		}
	}
	return curves
}

// levelOf counts the thresholds at which the rule matches.
func (c curve) levelOf(decision *appv1.Decision) int {
	score := decision.Scores[c.model].Value
	if score == nil {
		return 0
	}
	level, equal := slices.BinarySearch(c.thresholds, *score)
	if equal && c.inclusive {
		level++
	}
	return level
}

// treatment returns what a decision would do if the rule matched, or did not.
func (c curve) treatment(d *plan.Decider, decision *appv1.Decision, matches bool) treatment {
	if decision.Rule == spec.BlockList || decision.Rule == spec.AllowList {
		return treatmentOf(d, decision.Outcome)
	}
	for _, r := range d.Rules {
		matched := matches
		if r != c.rule {
			matched = r.Then != "" && slices.Contains(decision.Matched, r.Name)
		}
		if matched && (decision.Holdout == nil || !spec.Stops(d.DecideSpec, r.Then)) {
			return treatmentOf(d, r.Then)
		}
	}
	return treatmentOf(d, d.Otherwise)
}

func (r *reporter) plot(c curve, pricing *pricing) *appv1.CostCurve {
	out := &appv1.CostCurve{Rule: c.rule.Name, Model: r.report.Models[c.model].Name, Outcome: c.rule.Then,
		Currency: r.report.Tested.Money[0].Currency, Current: c.current}
	for _, threshold := range c.thresholds {
		out.Points = append(out.Points, &appv1.CostPoint{Threshold: threshold})
	}
	for s, sum := range pricing.stakes {
		if s.Rule != out.Rule || s.Cohort.Currency != out.Currency || !s.Phase.within(pricing.phase) {
			continue
		}
		o, known := pricing.oddsOf(s.Cohort)
		for i, p := range out.Points {
			t := pricing.tariff(s, s.From)
			if i < s.Level {
				t = pricing.tariff(s, s.To)
			}
			low, high := t.minus(pricing.tariff(s, s.Actual)).bounds(sum)
			if known {
				low = t.expected(sum, o)
				high = low
			}
			p.Low += pricing.scale() * low
			p.Cost += pricing.scale() * high
		}
	}
	distance := func(p *appv1.CostPoint) float64 { return math.Abs(p.Threshold - c.current) }
	out.Best = slices.MinFunc(out.Points, func(a, b *appv1.CostPoint) int {
		return cmp.Or(cmp.Compare(a.Cost, b.Cost), cmp.Compare(distance(a), distance(b)))
	}).Threshold
	return out
}
