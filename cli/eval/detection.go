package eval

import (
	"cmp"
	"maps"
	"slices"

	"github.com/granary-dev/granary/apps/analyze/backtest"
)

// Effect is what declining the flagged cases would do.
type Effect struct {
	Flagged int `json:"flagged"`
	// Caught counts the flagged positive cases.
	Caught            int      `json:"caught"`
	Precision         float64  `json:"precision"`
	Recall            float64  `json:"recall"`
	PrecisionInterval Interval `json:"precisionInterval"`
	RecallInterval    Interval `json:"recallInterval"`
	// Refused counts the flagged negative cases, and RefusedShare is their share of all negative cases.
	Refused              int      `json:"refused"`
	RefusedShare         float64  `json:"refusedShare"`
	RefusedShareInterval Interval `json:"refusedShareInterval"`
	// Money has an entry for each tested currency, the most frequent first.
	Money []Money `json:"money,omitempty"`
}

// Money sums the amounts of the caught and of the refused cases in one currency, in its minor unit.
type Money struct {
	Currency     string `json:"currency"`
	SavedCents   int64  `json:"savedCents"`
	RefusedCents int64  `json:"refusedCents"`
}

// Detection is the effect of a method that flags cases.
type Detection struct {
	Method string `json:"method"`
	Effect
}

// Threshold is the effect of flagging every case from a probability on, without lists or rules.
type Threshold struct {
	Probability float64 `json:"probability"`
	// Review and Decline mark the policy's thresholds.
	Review  bool `json:"review"`
	Decline bool `json:"decline"`
	Effect

	outcomes []outcome
}

// detect returns the effects of the detectors, and of round thresholds and the policy's.
func (s *scoredSet) detect() (detections []Detection, thresholds []Threshold) {
	probabilities := slices.Clone(backtest.RoundThresholds)
	marked := map[float64][]outcome{}
	for _, m := range s.marks {
		probabilities, marked[m.probability] = append(probabilities, m.probability), append(marked[m.probability], m.outcome)
	}
	slices.Sort(probabilities)
	if probabilities, thresholds = slices.Compact(probabilities), []Threshold{}; !s.hasProbabilities() {
		probabilities = nil
	}
	flags := column(s.detectors, func(d detector) []bool { return d.flags })
	for _, p := range probabilities {
		flags = append(flags, column(s.cases, func(c scoredCase) bool { return c.probability >= p }))
	}
	effects := s.effects(flags)
	for i, d := range s.detectors {
		detections = append(detections, Detection{d.method, effects[i]})
	}
	for i, p := range probabilities {
		thresholds = append(thresholds, Threshold{p, slices.Contains(marked[p], review),
			slices.Contains(marked[p], s.declining), effects[len(s.detectors)+i], marked[p]})
	}
	return detections, thresholds
}

// effects measures all selections in one bootstrap, because drawing the samples is most of the work.
func (s *scoredSet) effects(flags [][]bool) []Effect {
	type selection struct{ positives, negatives []int }
	split := func(flagged func(i int) bool) selection {
		return selection{
			s.where(func(i int) bool { return flagged(i) && s.cases[i].positive }),
			s.where(func(i int) bool { return flagged(i) && !s.cases[i].positive }),
		}
	}
	all := split(func(int) bool { return true })
	selections := column(flags, func(f []bool) selection { return split(func(i int) bool { return f[i] }) })
	estimates := s.groups().bootstrap(func(weights []int) (figures []float64) {
		positives, negatives := sumAt(weights, all.positives), sumAt(weights, all.negatives)
		for _, flagged := range selections {
			t := tally{sumAt(weights, flagged.positives), sumAt(weights, flagged.negatives)}
			figures = append(figures, t.precision(), share(t.positives, positives), share(t.negatives, negatives))
		}
		return figures
	})
	effects, currencies := make([]Effect, len(flags)), s.currencies()
	for i, flagged := range selections {
		precision, recall, refused := estimates[3*i], estimates[3*i+1], estimates[3*i+2]
		saved, lost := s.sumByCurrency(flagged.positives), s.sumByCurrency(flagged.negatives)
		effects[i] = Effect{
			Flagged: len(flagged.positives) + len(flagged.negatives), Caught: len(flagged.positives),
			Precision: precision.value, PrecisionInterval: precision.interval(),
			Recall: recall.value, RecallInterval: recall.interval(),
			Refused: len(flagged.negatives), RefusedShare: refused.value, RefusedShareInterval: refused.interval(),
			Money: column(currencies, func(c string) Money { return Money{c, saved[c], lost[c]} }),
		}
	}
	return effects
}

// currencies returns the tested currencies, the most frequent first.
func (s *scoredSet) currencies() []string {
	if !s.priced {
		return nil
	}
	counts := map[string]int{}
	for _, c := range s.cases {
		counts[c.currency]++
	}
	return slices.SortedFunc(maps.Keys(counts), func(a, b string) int {
		return cmp.Or(counts[b]-counts[a], cmp.Compare(a, b))
	})
}

func (s *scoredSet) sumByCurrency(indexes []int) map[string]int64 {
	sums := map[string]int64{}
	for _, i := range indexes {
		sums[s.cases[i].currency] += s.cases[i].cents
	}
	return sums
}
