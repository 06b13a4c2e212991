package eval

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
)

// resamples is the number of bootstrap samples.
const resamples = 1000

// Interval is a 95% confidence interval.
type Interval struct {
	Low  float64 `json:"low"`
	High float64 `json:"high"`
}

// withInterval formats a figure as "0.572 (0.463-0.681)".
func withInterval(v float64, i Interval) string {
	return fmt.Sprintf("%.3f (%.3f-%.3f)", v, i.Low, i.High)
}

// grouping assigns each case to a group, such as its account. Cases of one group are not independent, so the
// bootstrap draws whole groups.
type grouping struct {
	group []int // by case
	count int
}

func groupBy[T any](cases []T, key func(T) string) grouping {
	group, numbers := make([]int, len(cases)), map[string]int{}
	for i, c := range cases {
		k := key(c)
		if _, ok := numbers[k]; !ok {
			numbers[k] = len(numbers)
		}
		group[i] = numbers[k]
	}
	return grouping{group, len(numbers)}
}

// estimate is a figure's value on the cases, and on each bootstrap sample of them.
type estimate struct {
	value   float64
	samples []float64
}

// bootstrap estimates each value that figures returns. weights[i] is how often case i was drawn. A figure is NaN if it
// is undefined for the weights. Every call draws the same samples, so all estimates of a grouping are paired.
func (g grouping) bootstrap(figures func(weights []int) []float64) []estimate {
	weights, drawn := slices.Repeat([]int{1}, len(g.group)), make([]int, g.count)
	var estimates []estimate
	for _, v := range figures(weights) {
		if math.IsNaN(v) {
			v = 0 // JSON has no NaN
		}
		estimates = append(estimates, estimate{value: v})
	}
	random := rand.New(rand.NewPCG(1, 1))
	for range resamples {
		clear(drawn)
		for range drawn {
			drawn[random.IntN(g.count)]++
		}
		for i, group := range g.group {
			weights[i] = drawn[group]
		}
		for i, v := range figures(weights) {
			estimates[i].samples = append(estimates[i].samples, v)
		}
	}
	return estimates
}

// minus is the paired difference of two estimates of one grouping.
func (e estimate) minus(other estimate) estimate {
	d := estimate{e.value - other.value, slices.Clone(e.samples)}
	for i, v := range other.samples {
		d.samples[i] -= v
	}
	return d
}

// interval is the percentile interval of the samples in which the figure is defined.
func (e estimate) interval() Interval {
	defined := slices.DeleteFunc(slices.Clone(e.samples), math.IsNaN)
	if len(defined) == 0 {
		return Interval{e.value, e.value}
	}
	slices.Sort(defined)
	tail := len(defined) / 40
	return Interval{defined[tail], defined[len(defined)-1-tail]}
}

// Comparison is Granary's lead over the best baseline in the main metric.
type Comparison struct {
	Baseline   string   `json:"baseline"`
	Difference float64  `json:"difference"`
	Interval   Interval `json:"interval"`
}

func compare(granary estimate, baseline string, best estimate) Comparison {
	d := granary.minus(best)
	return Comparison{baseline, d.value, d.interval()}
}

// sentence states the comparison for a verdict. granary is Granary's value of the named metric.
func (c Comparison) sentence(name string, granary float64) string {
	finding := "Granary is not clearly better or worse than"
	switch {
	case c.Interval.Low > 0:
		finding = "Granary is better than"
	case c.Interval.High < 0:
		finding = "Granary is worse than"
	}
	return fmt.Sprintf("%s the best baseline (%s): %s %.3f against %.3f, a difference of %+.3f (95%% interval %+.3f to "+
		"%+.3f).", finding, c.Baseline, name, granary, granary-c.Difference, c.Difference, c.Interval.Low, c.Interval.High)
}
