package backtest

import (
	"math"
	"slices"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// stake groups the events whose treatment an edit or a threshold changes in the same way.
type stake struct {
	Cohort cohort
	// Rule is that of a curve, or empty for the edit. The events reach the first Level of its thresholds.
	Rule  string
	Level int
	// Actual is the treatment at the time. To is that with the edit, or if the rule matches.
	Actual, From, To treatment
	// Stopped says that they did not take place.
	Stopped bool
	Phase   phase
}

func (r *reporter) addStakes(result Result, e item) {
	if r.costs == nil {
		return
	}
	d, v := r.query.Event.Decider, r.evidence
	untrained := result.active.untrained || len(result.Decision.Untrained) > 0
	s := stake{Cohort: e.cohort(), From: treatmentOf(r.active, result.active.outcome),
		To: treatmentOf(d, result.Decision.Outcome), Phase: phase{untrained, v.isYoung(result)}}
	v.Calendar.note(result.Time, s.Phase)
	if !e.priced {
		return
	}
	s.Actual = treatmentOf(r.active, result.Judgment.GetDecision().GetOutcome())
	s.Stopped = result.Stopped(r.query.Event)
	if s.From != s.To {
		v.Stakes.add(s, totalOf(e.price))
	}
	for _, c := range r.curves {
		s.Rule, s.Level = c.rule.Name, c.levelOf(result.Decision)
		s.From, s.To = c.treatment(d, result.Decision, false), c.treatment(d, result.Decision, true)
		v.Stakes.add(s, totalOf(e.price))
	}
}

// hasHindsight reports whether a decision has matched one of today's rows of a named list.
func hasHindsight(result Result) bool {
	return slices.ContainsFunc(result.Decision.Lookups, func(l *appv1.ListLookup) bool {
		same := func(other *appv1.ListLookup) bool { return other.List == l.List && other.Key == l.Key }
		return l.Entry != "" && !slices.ContainsFunc(result.Judgment.GetDecision().GetLookups(), same)
	})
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

// tariffOf takes the share of the frauds that a review misses, for events that no review has decided.
func tariffOf(c *appv1.Costs, t treatment, f fate, missRate float64) tariff {
	switch t {
	case passed:
		return tariff{positive: charge{1, c.Fee}}
	case stopped:
		return tariff{negative: charge{share: c.Margin}}
	}
	review := charge{fee: c.Review}
	switch f {
	case rejected:
		return tariff{review, charge{c.Margin, c.Review}, review}
	case released:
		missRate = 1
	}
	return tariff{charge{missRate, c.Review + missRate*c.Fee}, review, review}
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

// variance takes the events for a Poisson sample.
func (t tariff) variance(sum total, o odds) float64 {
	chance := o.money*o.size()*t.positive.squares(sum) + (1-o.money)*t.negative.squares(sum)
	return (1-o.void)*chance + o.void*t.void.squares(sum)
}

// deviation returns what one standard error of the odds adds to the cost. The mean amount of the true events is as
// uncertain as the amounts vary.
func (t tariff) deviation(sum total, o odds) float64 {
	rootMeanSquares := math.Copysign(math.Sqrt(sum.Events*max(0, t.swing().squares(sum))), t.swing().of(sum))
	return (1 - o.void) * o.deviation * o.size() * rootMeanSquares
}

// bounds takes all labels as true, and all as false.
func (t tariff) bounds(sum total) (low, high float64) {
	a, b := t.positive.of(sum), t.negative.of(sum)
	return min(a, b), max(a, b)
}
