package lives_test

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	model "github.com/granary-dev/granary/test/lives"
)

func (g *generator) backtestCosts() {
	limit := 400 + g.IntN(600)
	lower := limit - 400 // it changes many payments that took place, whose truth is known
	g.check(fmt.Sprintf("backtest the costs of declining above %d, and above %d", limit, lower), func(r *run) {
		r.checkCosts(limit)
		r.checkCosts(lower)
	})
}

// checkCosts checks both versions' outcomes, and then what the report makes of their differences.
func (r *run) checkCosts(limit int) {
	edited := r.app().Clone()
	edited.Limit = limit
	b := r.backtest(edited.File()+model.Costs, nil)
	r.checkBothOutcomes(&edited, b)
	allowed := slices.Collect(r.model.Gains(&edited, b.active, b.tested))
	switch {
	case len(r.model.Stored("pay")) == 0:
		r.compare("backtest of costs", "the summary", b.Summary, model.Exactly(""))
	case slices.Contains(allowed, nil):
		r.counts["left out as a gain with estimates"]++
	default:
		r.checkGain(b, allowed)
	}
}

// checkGain checks that all figures of a report are those of the same allowed one.
func (r *run) checkGain(b backtest, allowed []*model.Gain) {
	const reader = "backtest of costs"
	narrow := func(what string, got any, of func(*model.Gain) any) {
		var values []any
		for _, g := range allowed {
			values = append(values, of(g))
		}
		r.compare(reader, what, got, slices.Values(values))
		allowed = slices.DeleteFunc(allowed, func(g *model.Gain) bool { return !equal(got, of(g)) })
	}
	got := append(b.Gains, &appv1.BacktestGain{})[0]
	narrow("the list of doubts", fmt.Sprintf("%q", countingDoubt.FindAllString(strings.Join(b.Doubts, "\n"), -1)),
		func(g *model.Gain) any { return fmt.Sprintf("%q", g.Doubts) })
	narrow("the number of changes", int(got.Events), func(g *model.Gain) any { return g.Changes })
	narrow("the number of unknown changes", int(got.Unknown), func(g *model.Gain) any { return g.Young + g.Stopped })
	narrow("the number of estimated changes", int(got.Estimated), func(*model.Gain) any { return 0 })
	narrow("whether the gain is per month", b.Monthly, func(g *model.Gain) any { return g.Monthly })
	narrow("whether the gain is unknown", len(b.Gains) > 0 && math.IsNaN(got.Gain),
		func(g *model.Gain) any { return g.Young+g.Stopped > 0 })
	if len(b.Gains) > 0 && !math.IsNaN(got.Gain) {
		narrow("the gain", got.Gain, func(g *model.Gain) any { return g.Known })
	}
	narrow("the middle of the range", (got.GetLow()+got.GetHigh())/2,
		func(g *model.Gain) any { return (g.Worst + g.Best) / 2 })
	narrow("whether the range has the worst and the best case", true, func(g *model.Gain) any {
		return got.GetLow() <= g.Worst+tolerance && got.GetHigh() >= g.Best-tolerance
	})
	narrow("whether the summary is right: "+b.Summary, true, func(g *model.Gain) any {
		return strings.HasPrefix(b.Summary, startOfSummary(g, got.GetLow() < 0 && got.GetHigh() > 0))
	})
	if allowed[0].Known != 0 {
		r.counts["backtest's gain other than 0"]++
	}
}

// countingDoubt matches the part of a doubt that [model.Gain] has, and all of any other doubt about changes or days.
var countingDoubt = regexp.MustCompile(`(?m)^.* days$|^.* changed events: ` +
	`(too young|stopped at the time, (so the truth is unknown|and priced by a later label)|.*)`)

func startOfSummary(g *model.Gain, rangeHasZero bool) string {
	switch {
	case g.Changes == 0:
		return "The edit neither"
	case rangeHasZero && g.Young > g.Stopped:
		return "It is too early"
	case rangeHasZero && g.Stopped > 0:
		return "The edit may lose"
	case g.Worst+g.Best < -tolerance:
		return "The edit loses"
	case g.Worst+g.Best > tolerance:
		return "The edit gains"
	}
	return "The edit"
}
