package eval

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
)

const (
	// resamples is the number of bootstrap samples.
	resamples = 1000
	// With fewer groups that matter to a figure, the bootstrap understates its noise.
	minGroups = 10
)

// interval is a 95% confidence interval.
type interval struct {
	Low  float64 `json:"low"`
	High float64 `json:"high"`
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
func (e estimate) interval() interval {
	defined := slices.DeleteFunc(slices.Clone(e.samples), math.IsNaN)
	if len(defined) == 0 {
		return interval{e.value, e.value}
	}
	slices.Sort(defined)
	tail := len(defined) / 40
	return interval{defined[tail], defined[len(defined)-1-tail]}
}

// figure returns the members of the JSON output.
func (e estimate) figure() (float64, interval) { return e.value, e.interval() }

// cell formats a figure as "0.572 (0.463-0.681)".
func cell(v float64, i interval) string { return fmt.Sprintf("%.3f (%.3f-%.3f)", v, i.Low, i.High) }

// share is NaN for 0 of 0, which the bootstrap takes as undefined.
func share[N int | int64](part, total N) float64 { return float64(part) / float64(total) }

// method is the measured performance of Granary or of a baseline.
type method struct {
	Method string `json:"method"`
	// figures has a column of the report for each metric, and main is the one that methods are compared in.
	figures []estimate
	main    estimate
	// curves has a curve for each chart of the report.
	curves [2][]point
}

func (m method) cells() []string {
	return append([]string{m.Method}, column(m.figures, func(e estimate) string { return cell(e.figure()) })...)
}

// comparison is the first method's lead over the best baseline in the main metric.
type comparison struct {
	Baseline   string   `json:"baseline"`
	Difference float64  `json:"difference"`
	Interval   interval `json:"interval"`

	methods []method
}

// compare takes Granary's methods, followed by some baselines.
func compare(methods []method, baselines int) comparison {
	best := slices.MaxFunc(methods[len(methods)-baselines:], func(a, b method) int {
		return cmp.Compare(a.main.value, b.main.value)
	})
	lead := methods[0].main.minus(best.main)
	return comparison{best.Method, lead.value, lead.interval(), methods}
}

// sentence states the comparison for a verdict. It rests on a number of groups, for which noun is the plural.
func (c comparison) sentence(metric string, groups int, noun string) string {
	finding := "not clearly better or worse"
	switch {
	case groups < minGroups:
		return fmt.Sprintf("The data is too small to compare Granary with the baselines: that needs at least %d tested "+
			"%s, not %d.", minGroups, noun, groups)
	case c.Interval.Low > 0:
		finding = "better"
	case c.Interval.High < 0:
		finding = "worse"
	}
	granary := c.methods[0].main.value
	return fmt.Sprintf("Granary is %s than the best baseline (%s): %s %.3f against %.3f, a difference of %+.3f (95%% "+
		"interval %+.3f to %+.3f).", finding, c.Baseline, metric, granary, granary-c.Difference, c.Difference,
		c.Interval.Low, c.Interval.High)
}
