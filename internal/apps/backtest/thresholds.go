package backtest

import (
	"regexp"
	"slices"
	"strconv"

	"github.com/granary-dev/granary/internal/kinds/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// RoundThresholds are the probabilities that every table of thresholds has.
var RoundThresholds = []float64{0.01, 0.02, 0.05, 0.1, 0.2, 0.3, 0.5, 0.7, 0.9}

// thresholdRule matches a condition such as "risk >= 0.8".
var thresholdRule = regexp.MustCompile(`^(\w+) >=? ([0-9.]+)$`)

// Thresholds returns the round thresholds and those that the live rules set on a model, ascending and with no events.
func Thresholds(d *plan.Decider, model string) (thresholds []*appv1.BacktestThreshold) {
	probabilities, outcomes := slices.Clone(RoundThresholds), map[float64][]string{}
	for _, r := range d.Rules {
		m := thresholdRule.FindStringSubmatch(r.When)
		if m == nil || r.Shadow || r.Then == "" || m[1] != model {
			continue
		}
		if p, err := strconv.ParseFloat(m[2], 64); err == nil {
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
