package report

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/granary-dev/granary/loadtest/driver"
)

const (
	// resolution is how far the lowest rate that failed may be above the capacity.
	resolution = 1.05
	// keptUp is the share of the offered rate that a trial must reach. Without it, a cluster that queues or refuses its
	// load could meet a threshold on errors or on latency at any rate.
	keptUp = 0.9
)

// Limit is what ended a search for the capacity.
type Limit string

// The limits of a search. Only with LimitCluster is its rate more than a lower bound.
const (
	LimitCluster    Limit = "cluster"
	LimitGenerator  Limit = "generator"
	LimitUnfinished Limit = "unfinished"
)

// Capacity is the outcome of a search.
type Capacity struct {
	// Rate is the highest offered rate that passed, or 0.
	Rate   float64 `json:"events_per_second"`
	Limit  Limit   `json:"limit"`
	Trials []Trial `json:"trials"`
	// Decisions is the part of Rate that is decided or ranked. The rest are labels and other events.
	Decisions float64 `json:"decisions_per_second"`
}

// Trial is one run of a search.
type Trial struct {
	Offered float64 `json:"offered_per_second"`
	// Completed is the rate of acknowledged events, without degraded decisions.
	Completed float64                `json:"completed_per_second"`
	Latency   driver.Latency         `json:"latency"`
	Generator driver.GeneratorReport `json:"generator"`
	Passed    bool                   `json:"passed"`
	Checks    []Check                `json:"checks"`
}

// FindCapacity doubles or halves a rate until one run has passed the thresholds and one has failed, and then bisects.
// It returns the result of the best run, or else of the last, with the capacity. An error of run ends the search, and
// the result is nil if no run had one.
func FindCapacity(rate float64, thresholds []Threshold, run func(rate float64) (*Result, error), progress func(Trial),
) (best *Result, _ error) {
	c, failed := &Capacity{Limit: LimitUnfinished, Trials: []Trial{}}, math.Inf(1)
	limit := LimitCluster
	for {
		r, err := run(rate)
		if r != nil && c.Rate == 0 {
			best, r.Capacity = r, c
		}
		if err != nil || r.Interrupted {
			return best, err
		}
		trial := newTrial(rate, r, thresholds)
		c.Trials = append(c.Trials, trial)
		progress(trial)
		switch {
		case trial.Passed:
			best, r.Capacity, c.Rate = r, c, rate
			c.Decisions = math.Round(rate * decidedShare(r))
		case trial.Generator.Bottleneck:
			failed, limit = rate, LimitGenerator
		default:
			failed, limit = rate, LimitCluster
		}
		if failed <= max(c.Rate*resolution, c.Rate+1) {
			c.Limit = limit
			return best, nil
		}
		rate = min(2*rate, math.Round((c.Rate+failed)/2))
	}
}

func decidedShare(r *Result) float64 {
	if r.Traffic == nil {
		return 0
	}
	return min(1, float64(r.Traffic.Decisions)/float64(r.Load.Acknowledged))
}

// newTrial also records the checks in the result.
func newTrial(rate float64, r *Result, thresholds []Threshold) Trial {
	least := math.Round(10*keptUp*rate) / 10
	behind := Threshold{Metric: "throughput", text: "throughput<" + number(least), operator: "<", limit: least}
	r.Check(append(slices.Clone(thresholds), behind))
	t := Trial{Offered: rate, Completed: r.Load.Rate, Latency: r.Load.Latency, Generator: r.Load.Generator,
		Checks: r.Checks}
	if r.Traffic != nil {
		t.Completed *= 1 - float64(r.Traffic.Degraded)/float64(max(r.Load.Acknowledged, 1))
	}
	t.Passed = r.Load.Acknowledged > 0 && len(Crossed(t.Checks)) == 0
	return t
}

// Outcome says whether a trial passed, and why not.
func (t Trial) Outcome() string {
	if t.Passed {
		return "passed"
	}
	text := "failed: " + cmp.Or(strings.Join(Crossed(t.Checks), ", "), "nothing was acknowledged")
	if t.Generator.Bottleneck {
		text += "; the generator was the bottleneck"
	}
	return text
}

// String states the capacity, and what is known about higher rates.
func (c *Capacity) String() string {
	rate := number(c.Rate) + " events/s"
	if 0 < c.Decisions && c.Decisions < c.Rate {
		rate += " with " + number(c.Decisions) + " decisions/s"
	}
	switch {
	case c.Rate == 0 && c.Limit == LimitGenerator:
		return "unknown: no rate passed, and the generator was the bottleneck"
	case c.Rate == 0 && c.Limit == LimitUnfinished:
		return "unknown: the search did not finish"
	case c.Rate == 0:
		return "none: no rate passed"
	case c.Limit == LimitGenerator:
		return "at least " + rate + ": above that, the generator was the bottleneck"
	case c.Limit == LimitUnfinished:
		return "at least " + rate + ": the search did not finish"
	case c.hadStall():
		return rate + ", or more: a trial was much slower than one at a higher rate, so something stalled it"
	}
	return rate
}

// hadStall reports whether a trial failed with a latency that its rate does not explain.
func (c *Capacity) hadStall() bool {
	return slices.ContainsFunc(c.Trials, func(slow Trial) bool {
		return !slow.Passed && slices.ContainsFunc(c.Trials, func(fast Trial) bool {
			return fast.Offered > slow.Offered && fast.Completed > slow.Completed && 2*fast.Latency.P99 < slow.Latency.P99
		})
	})
}

// charts plot the trials against the offered load.
func (c *Capacity) charts() []chart {
	trials := slices.SortedFunc(slices.Values(c.Trials), func(a, b Trial) int { return cmp.Compare(a.Offered, b.Offered) })
	column := func(value func(Trial) float64) (values []float64) {
		for _, t := range trials {
			values = append(values, value(t))
		}
		return values
	}
	offered := column(func(t Trial) float64 { return t.Offered })
	x := rateAxis([]series{{y: offered}})
	x.from, x.to = plotLeft, plotRight
	plot := func(title, note string, unit Unit, scale func([]series) axis, all ...series) chart {
		y := scale(all)
		drawn := chart{Title: title, Note: note, XTicks: x.labels(perSecond.Format), YTicks: y.labels(unit.Format)}
		drawn.draw(x, y, all)
		if c.Rate > 0 {
			drawn.Markers = []marker{{label{x.at(c.Rate), "highest rate that passed"}, plotTop}}
		}
		return drawn
	}
	return []chart{
		plot("Completed against offered load", "Acknowledged events, without degraded decisions.", perSecond, rateAxis,
			series{"offered", "target", offered, offered},
			series{"completed", "events", offered, column(func(t Trial) float64 { return t.Completed })}),
		plot("Latency against offered load", "Logarithmic scale.", millis, latencyAxis,
			series{"p99", "p99", offered, column(func(t Trial) float64 { return positive(t.Latency.P99) })},
			series{"p50", "p50", offered, column(func(t Trial) float64 { return positive(t.Latency.P50) })}),
	}
}
