package backtest

import (
	"iter"
	"slices"
	"time"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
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
	// known is the first gain without its unknown events.
	known float64
	// awaitsLabels says that a gain has young events without an estimate, and curvesAwait that a curve has.
	awaitsLabels, curvesAwait bool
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
			out.awaitsLabels = out.awaitsLabels || s.Rule == ""
			out.curvesAwait = out.curvesAwait || s.Rule != ""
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
		g := gains[m.Currency]
		if g == nil {
			continue
		}
		if out.gains == nil {
			out.known = out.scale() * g.expected
		}
		if p.lacksFeesIn(m.Currency) {
			out.gains = append(out.gains, unpricedGain(m.Currency, uint64(g.events)))
		} else {
			out.gains = append(out.gains, g.report(m.Currency, out.scale()))
		}
	}
	return out
}

// lacksFeesIn reports whether the costs have fees in another currency. They are in the most frequent one.
func (p *prices) lacksFeesIn(currency string) bool {
	return p.costs.Fee+p.costs.Review > 0 && currency != p.money[0].Currency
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
	if len(p.gains) == 0 || isUnpriced(p.gains[0]) {
		return true
	}
	own, other := p.gains[0], all.gains[0]
	return own.Currency == other.Currency && p.known >= other.GetLow() && p.known <= other.GetHigh()
}

// price adds the gains, the curves, the summary and its doubts to the report.
func (r *reporter) price(e *estimator) {
	out := r.report
	if r.costs == nil {
		return
	}
	prices := &prices{estimator: e, costs: r.costs, stakes: e.Stakes.sorted(), money: out.Tested.Money,
		misses: e.misses()}
	all := prices.within(phase{Untrained: true, Young: true})
	p := all
	if e.Calendar.has(true) { // the time before a model's first training says nothing of the next month
		trained := prices.within(phase{Young: true})
		editsModelRule := !slices.Equal(modelRules(r.active), modelRules(r.query.Event.Decider))
		switch {
		case editsModelRule && !e.Calendar.has(false):
			out.Gains = []*appv1.BacktestGain{unpricedGain("", 0)}
			out.Summary = "The gain is unknown, because the edit changes the rule of a model that has scored no event."
			return
		case editsModelRule, trained.isMonthly():
			p = trained
		}
	}
	settled := p
	if p.awaitsLabels || p.curvesAwait {
		if mature := prices.within(phase{Untrained: p.phase.Untrained}); mature.standsFor(p) {
			settled = mature
		}
	}
	if p.awaitsLabels { // a gain does not depend on whether the file has a curve
		p = settled
	}
	out.Monthly, out.Gains = p.isMonthly(), p.gains
	if n := r.changesWithoutAmount(); n > 0 {
		out.Gains = append(out.Gains, unpricedGain("", n))
	}
	for _, c := range r.curves {
		if out.Models[c.model].Scored > 0 && len(p.money) > 0 {
			out.Curves = append(out.Curves, r.plot(c, settled))
		}
	}
	out.Summary = r.headline(p)
	r.addDoubts(p, all)
}

// modelRules describes the live rules that read a model.
func modelRules(d *plan.Decider) (rules []string) {
	for i, rule := range d.Rules {
		if !rule.Shadow && len(d.Reads(i).Models) > 0 {
			rules = append(rules, rule.When+" "+spec.Effect(rule))
		}
	}
	return rules
}

// changesWithoutAmount counts the events that the edit treats differently, and that are in no stake.
func (r *reporter) changesWithoutAmount() (n uint64) {
	for _, d := range r.report.EditChanges {
		if treatmentOf(r.active, d.FromOutcome) == treatmentOf(r.query.Event.Decider, d.ToOutcome) {
			continue
		}
		n += d.Events.Events
		for _, m := range d.Events.Money {
			n -= m.Events
		}
	}
	return n
}
