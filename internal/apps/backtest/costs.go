package backtest

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/granary-dev/granary/internal/base/duration"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	month = 30 * duration.Day
	// minScaled is nearly a day. A shorter range says little about a month.
	minScaled = 20 * time.Hour
	// z95 is the half width of a 95% interval in standard deviations.
	z95 = 1.96
)

// stake groups the events whose treatment an edit or a threshold changes in the same way.
type stake struct {
	Cohort cohort
	// Rule is that of a curve, or empty for the edit. The events reach the first Level of its thresholds.
	Rule  string
	Level int
	// Actual is the treatment at the time. To is that with the edit, or if the rule matches.
	Actual, From, To treatment
	// Untrained says that a rule lacked its model.
	Untrained bool
}

func (r *reporter) addStakes(result Result, e item) {
	if r.costs == nil || !e.priced {
		return
	}
	d := r.query.Event.Decider
	s := stake{Cohort: e.cohort(), From: treatmentOf(r.active, result.active.outcome),
		To: treatmentOf(d, result.Decision.Outcome), Untrained: len(result.Decision.Untrained) > 0}
	if !s.Untrained {
		r.evidence.Trained = min(r.evidence.Trained, result.Time)
	}
	if s.From != s.To {
		r.evidence.Stakes.add(s, totalOf(e.price))
	}
	s.Actual = treatmentOf(r.active, result.Judgment.GetDecision().GetOutcome())
	for _, c := range r.curves {
		s.Rule, s.Level = c.rule.Name, c.levelOf(result.Decision)
		s.From, s.To = c.treatment(d, result.Decision, false), c.treatment(d, result.Decision, true)
		r.evidence.Stakes.add(s, totalOf(e.price))
	}
}

// charge is the cost of one event: a share of its amount, and a fee.
type charge struct{ share, fee float64 }

func (c charge) minus(other charge) charge { return charge{c.share - other.share, c.fee - other.fee} }

func (c charge) of(t total) float64 { return c.share*t.amount() + c.fee*t.Events }

func (c charge) squares(t total) float64 {
	return c.share*c.share*t.Squares + 2*c.share*c.fee*t.amount() + c.fee*c.fee*t.Events
}

// tariff has the charge for each truth.
type tariff struct{ positive, negative, void charge }

func tariffOf(c *appv1.Costs, t treatment) tariff {
	switch t {
	case passed:
		return tariff{positive: charge{1, c.Fee}}
	case stopped:
		return tariff{negative: charge{share: c.Margin}}
	}
	review := charge{fee: c.Review}
	return tariff{review, review, review}
}

func (t tariff) minus(other tariff) tariff {
	return tariff{t.positive.minus(other.positive), t.negative.minus(other.negative), t.void.minus(other.void)}
}

// swing is what an event costs more if its label is true.
func (t tariff) swing() charge { return t.positive.minus(t.negative) }

func (t tariff) expected(sum total, o odds) float64 {
	positives := total{Events: o.events * sum.Events, Scaled: o.money * sum.Scaled}
	return (1-o.void)*(t.negative.of(sum)+t.swing().of(positives)) + o.void*t.void.of(sum)
}

// variance takes the events for a Poisson sample, and adds the error of their odds.
func (t tariff) variance(sum total, o odds) float64 {
	chance := o.money*t.positive.squares(sum) + (1-o.money)*t.negative.squares(sum)
	deviation := o.deviation * t.swing().of(sum)
	if o.money > o.events {
		deviation *= o.money / o.events
	}
	return (1-o.void)*(chance+deviation*deviation) + o.void*t.void.squares(sum)
}

// bounds takes all labels as true, and all as false.
func (t tariff) bounds(sum total) (low, high float64) {
	a, b := t.positive.of(sum), t.negative.of(sum)
	return min(a, b), max(a, b)
}

// gain sums up what the edit saves in one currency.
type gain struct {
	events, estimated, unknown, stopped float64
	expected, variance, swings          float64
	// low and high are for the unknown events.
	low, high float64
}

func (g *gain) add(e *estimator, c cohort, saving tariff, sum total) {
	g.events += sum.Events
	o, ok := e.oddsOf(c)
	if !ok {
		low, high := saving.bounds(sum)
		g.low += low
		g.high += high
		g.unknown += sum.Events
		if c.Truth == censored {
			g.stopped += sum.Events
		}
		return
	}
	if c.Truth == young || c.Truth == censored {
		g.estimated += sum.Events
	}
	g.expected += saving.expected(sum, o)
	g.variance += saving.variance(sum, o)
	g.swings += saving.swing().squares(sum)
}

// report allows for one more event with the other label, because a small sample may lack the rare one.
func (g *gain) report(currency string, scale float64) *appv1.BacktestGain {
	variance := g.variance + g.swings/max(1, g.events-g.unknown)
	margin := float64(float32(z95 * math.Sqrt(max(0, variance)))) // the last digits depend on the order of the events
	return &appv1.BacktestGain{Currency: currency, Gain: scale * g.expected,
		Low: scale * (g.expected - margin + g.low), High: scale * (g.expected + margin + g.high),
		Events: uint64(g.events), Estimated: uint64(g.estimated), Unknown: uint64(g.unknown)}
}

// pricedRange says how much of the tested time is priced, or returns "" if all of it is.
func (r *reporter) pricedRange(first int64) string {
	if first == r.first {
		return ""
	}
	days := func(from int64) float64 {
		return math.Ceil(float64(r.last-from) / float64(duration.Day.Microseconds()))
	}
	return fmt.Sprintf("only the time since the first training counts, %.0f of the %.0f days", days(first), days(r.first))
}

// price adds the gains, the curves and the summary to the report.
func (r *reporter) price(e *estimator) {
	out := r.report
	if r.costs == nil || len(out.Tested.Money) == 0 {
		return
	}
	scale, first := 1.0, r.first
	lacksModel := func(rule *appv1.BacktestRule) bool { return rule.Untrained > 0 }
	if slices.ContainsFunc(out.Rules, lacksModel) && e.Trained <= r.last-minScaled.Microseconds() {
		// The time before a model's first training says nothing of the next month.
		maps.DeleteFunc(e.Stakes, func(s stake, _ *total) bool { return s.Untrained })
		first = e.Trained
	}
	out.Monthly = r.last-first >= minScaled.Microseconds()
	if out.Monthly {
		scale = float64(month.Microseconds()) / float64(r.last-first)
	}
	stakes, stops := e.Stakes.sorted(), uint64(0)
	for _, m := range out.Tested.Money {
		var g gain
		for s, sum := range stakes {
			if s.Rule == "" && s.Cohort.Currency == m.Currency {
				g.add(e, s.Cohort, tariffOf(r.costs, s.From).minus(tariffOf(r.costs, s.To)), sum)
			}
		}
		if g.events > 0 {
			out.Gains = append(out.Gains, g.report(m.Currency, scale))
			stops += uint64(g.stopped)
		}
	}
	for _, c := range r.curves {
		if out.Models[c.model].Scored > 0 {
			out.Curves = append(out.Curves, r.plot(c, e, scale))
		}
	}
	out.Summary = summaryOf(out, stops, r.money.unpriced, r.pricedRange(first))
	if len(out.Tested.Money) > 1 && r.costs.Fee+r.costs.Review > 0 {
		r.warn("fee and review count as the same number in each currency; for one answer, let decide.%s.amount name a "+
			"derived value in one currency, such as eur_cents, and keep it out of the models' inputs", out.Event)
	}
}
