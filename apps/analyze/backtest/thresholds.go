package backtest

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// RoundThresholds are the probabilities that every table of thresholds has.
var RoundThresholds = []float64{0.01, 0.02, 0.05, 0.1, 0.2, 0.3, 0.5, 0.7, 0.9}

// thresholdRule matches a condition such as "risk >= 0.8".
var thresholdRule = regexp.MustCompile(`^(\w+) >=? ([0-9.]+)$`)

// thresholdOf reports false unless a live rule decides by the model's score alone.
func thresholdOf(r *appv1.RuleSpec, model string) (float64, bool) {
	m := thresholdRule.FindStringSubmatch(strings.TrimPrefix(r.When, "has("+model+") && "))
	if m == nil || r.Shadow || r.Then == "" || m[1] != model {
		return 0, false
	}
	p, err := strconv.ParseFloat(m[2], 64)
	return p, err == nil
}

// withTotal makes the thresholds start at 0, which counts all scored events. The others are shares of those, and not of
// the tested events, because a learnt model scores nothing before its first training.
func withTotal(thresholds []*appv1.BacktestThreshold) []*appv1.BacktestThreshold {
	if thresholds[0].Probability == 0 {
		return thresholds
	}
	return slices.Insert(thresholds, 0, &appv1.BacktestThreshold{Events: &appv1.Tally{}})
}

// Thresholds returns the round thresholds and those that the live rules set on a model, ascending and with no events.
func Thresholds(d *plan.Decider, model string) (thresholds []*appv1.BacktestThreshold) {
	probabilities, outcomes := slices.Clone(RoundThresholds), map[float64][]string{}
	for _, r := range d.Rules {
		if p, ok := thresholdOf(r, model); ok {
			probabilities = append(probabilities, p)
			outcomes[p] = append(outcomes[p], r.Then)
		}
	}
	slices.Sort(probabilities)
	for _, p := range slices.Compact(probabilities) {
		t := &appv1.BacktestThreshold{Probability: p, Outcomes: outcomes[p], Events: &appv1.Tally{}}
		thresholds = append(thresholds, t)
	}
	return thresholds
}
