package backtest

import (
	"iter"
	"slices"
	"time"

	"github.com/granary-dev/granary/internal/duration"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	month = 30 * duration.Day
	// minScaled is nearly a day. A shorter range says little about a month.
	minScaled = 20 * time.Hour
	// The mature events can stand for a range if they have a share of minMature of its time, and a share of minDensity of
	// its changes per day.
	minMature, minDensity = 0.25, 0.5
)

// prices is what turns stakes into money.
type prices struct {
	*estimator
	costs  *appv1.Costs
	stakes iter.Seq2[stake, total]
	// money has the currencies in their order.
	money  []*appv1.TallyMoney
	misses misses
}

func (p *prices) tariff(s stake, t treatment) tariff {
	return tariffOf(p.costs, t, s.Cohort.Fate, p.misses.rate())
}

func (p *prices) saving(s stake, missRate float64) tariff {
	return tariffOf(p.costs, s.From, s.Cohort.Fate, missRate).minus(tariffOf(p.costs, s.To, s.Cohort.Fate, missRate))
}

// pricing is the effect of the edit on the events within a phase.
type pricing struct {
	*prices
	phase phase
	// whole and active are as in [calendar.span].
	whole, active int64
	changes       changes
	gains         []*appv1.BacktestGain
	// awaitsLabels says that a gain or a curve has young events without an estimate.
	awaitsLabels bool
}

func (p *prices) within(allowed phase) *pricing {
	out := &pricing{prices: p, phase: allowed}
	out.whole, out.active = p.Calendar.span(allowed)
	gains := map[string]*gain{}
	for s, sum := range p.stakes {
		if !s.Phase.within(allowed) {
			continue
		}
		if _, known := p.oddsOf(s.Cohort); !known && s.Phase.Young && s.Cohort.Truth == young {
			out.awaitsLabels = true
		}
		if s.Rule != "" {
			continue
		}
		if gains[s.Cohort.Currency] == nil {
			gains[s.Cohort.Currency] = &gain{rateErrors: map[stratum]float64{}}
		}
		known := gains[s.Cohort.Currency].add(out, s, sum)
		out.changes.add(s, known, sum.Events)
	}
	for _, m := range p.money {
		if g := gains[m.Currency]; g != nil {
			out.gains = append(out.gains, g.report(m.Currency, out.scale()))
		}
	}
	return out
}

func (p *pricing) isMonthly() bool { return p.active >= minScaled.Microseconds() }

func (p *pricing) scale() float64 {
	if !p.isMonthly() {
		return 1
	}
	return float64(month.Microseconds()) / float64(p.active)
}

// isTooEarly reports whether the labels that are still to come decide the sign of the main gain.
func (p *pricing) isTooEarly() bool {
	return len(p.gains) > 0 && p.gains[0].Unknown > 0 && isUnclear(p.gains[0]) && p.changes.young > p.changes.unknown()/2
}

// standsFor reports whether the mature events resemble a range that has young ones too. They do not if the edit is
// aimed at something new, or if the labels so far contradict them.
func (p *pricing) standsFor(all *pricing) bool {
	share := float64(p.active) / float64(max(1, all.active))
	if !p.isMonthly() || share < minMature || p.changes.events < minDensity*share*all.changes.events {
		return false
	}
	if len(p.gains) == 0 {
		return true
	}
	own, other := p.gains[0], all.gains[0]
	return own.Currency == other.Currency && own.Gain >= other.Low && own.Gain <= other.High
}

// price adds the gains, the curves, the summary and its doubts to the report.
func (r *reporter) price(e *estimator) {
	out := r.report
	if r.costs == nil || len(out.Tested.Money) == 0 {
		return
	}
	prices := &prices{estimator: e, costs: r.costs, stakes: e.Stakes.sorted(), money: out.Tested.Money,
		misses: e.misses()}
	all := prices.within(phase{Untrained: true, Young: true})
	p := all
	if slices.ContainsFunc(out.Rules, func(rule *appv1.BacktestRule) bool { return rule.Untrained > 0 }) {
		// The time before a model's first training says nothing of the next month.
		if trained := prices.within(phase{Young: true}); trained.isMonthly() {
			p = trained
		}
	}
	if p.awaitsLabels {
		if mature := prices.within(phase{Untrained: p.phase.Untrained}); mature.standsFor(p) {
			p = mature
		}
	}
	out.Monthly, out.Gains = p.isMonthly(), p.gains
	for _, c := range r.curves {
		if out.Models[c.model].Scored > 0 {
			out.Curves = append(out.Curves, r.plot(c, p))
		}
	}
	out.Summary = r.headline(p)
	r.addDoubts(p, all)
}
