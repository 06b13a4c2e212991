package backtest

import (
	"fmt"
	"slices"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// These bound the size of a report, and keep its sums finite.
const (
	maxCurrencies = 200
	maxAmount     = 1e18
)

// price is the money of an event. It is zero unless priced is set.
type price struct {
	priced   bool
	amount   float64
	currency string
}

// sum adds an amount, and keeps the rounding error for the end. Otherwise the last digits would vary between runs.
func (l *ledger) sum(total *float64, amount float64) {
	large, small := max(*total, amount), min(*total, amount)
	*total = large + small
	if lost := small - (*total - large); lost != 0 {
		l.lost[total] += lost
	}
}

func moreFrequent(a, b *appv1.TallyMoney) bool {
	return a.Events > b.Events || a.Events == b.Events && a.Currency < b.Currency
}

// moneyOf counts some events in a currency of a tally, and keeps the most frequent currency first.
func moneyOf(t *appv1.Tally, currency string, events uint64) *appv1.TallyMoney {
	i := slices.IndexFunc(t.Money, func(m *appv1.TallyMoney) bool { return m.Currency == currency })
	if i < 0 {
		i = len(t.Money)
		t.Money = append(t.Money, &appv1.TallyMoney{Currency: currency})
	}
	m := t.Money[i]
	m.Events += events
	for ; i > 0 && moreFrequent(m, t.Money[i-1]); i-- {
		t.Money[i-1], t.Money[i] = m, t.Money[i-1]
	}
	return m
}

// hasLabelledMoney is false for a failed payment with a verdict, because no money moved.
func (e item) hasLabelledMoney() bool { return e.label != nil && e.truth != void }

func (l *ledger) tally(e item, t *appv1.Tally) {
	if !e.priced {
		return
	}
	m := moneyOf(t, e.currency, 1)
	switch {
	case !e.hasLabelledMoney():
		l.sum(&m.Unlabelled, e.amount)
	case *e.label:
		l.sum(&m.Positive, e.amount)
	default:
		l.sum(&m.Negative, e.amount)
	}
}

// ledger sums the money of the tested events by what became of it.
type ledger struct {
	amount plan.Amount
	// sums has, for each currency, an element for each set of decisions.
	sums map[string][]*appv1.BacktestMoney
	// unpriced counts the events whose amount or currency is unusable.
	unpriced uint64
	// lost has the rounding error of each total.
	lost map[*float64]float64
}

func newLedger(e *plan.Event) ledger {
	return ledger{amount: e.Amount(), sums: map[string][]*appv1.BacktestMoney{}, lost: map[*float64]float64{}}
}

// priceOf leaves out negative amounts, because a refund would offset the fraud that was caught.
func (l *ledger) priceOf(row plan.Row) price {
	if l.amount.Field == "" {
		return price{}
	}
	amount, known := l.amount.Of(row)
	currency, usable := l.amount.Currency(row)
	fits := l.sums[currency] != nil || len(l.sums) < maxCurrencies
	if known && usable && fits && amount >= 0 && amount <= maxAmount {
		return price{true, amount, currency}
	}
	l.unpriced++
	return price{}
}

// add takes the deciders of the file and of the active version.
func (l *ledger) add(result Result, e item, tested, active *plan.Decider) {
	if !e.priced {
		return
	}
	l.book("actual", e, active, result.Judgment.GetDecision().GetOutcome())
	l.book("active", e, active, result.active.outcome)
	l.book("tested", e, tested, result.Decision.Outcome)
	if shadow := result.Decision.Shadow; shadow != nil {
		l.book("shadow", e, tested, shadow.Outcome)
	}
}

func (l *ledger) sumOf(decisions, currency string) *appv1.BacktestMoney {
	sums := l.sums[currency]
	if i := slices.IndexFunc(sums, func(m *appv1.BacktestMoney) bool { return m.Decisions == decisions }); i >= 0 {
		return sums[i]
	}
	m := &appv1.BacktestMoney{Decisions: decisions, Currency: currency}
	l.sums[currency] = append(sums, m)
	return m
}

// treatment is what an outcome does with an event.
type treatment uint8

const (
	passed treatment = iota
	reviewed
	stopped
)

// treatmentOf lets an event without an outcome pass.
func treatmentOf(d *plan.Decider, outcome string) treatment {
	switch {
	case spec.Stops(d.DecideSpec, outcome):
		return stopped
	case outcome == "" || outcome == d.Otherwise || outcome == d.Allowed:
		return passed
	}
	return reviewed
}

func (l *ledger) book(decisions string, e item, d *plan.Decider, outcome string) {
	t := treatmentOf(d, outcome)
	switch m := l.sumOf(decisions, e.currency); {
	case e.truth == positive && (t == passed || t == reviewed && e.fate == released):
		l.sum(&m.Missed, e.amount)
	case t == passed:
	case !e.hasLabelledMoney():
		l.sum(&m.Unlabelled, e.amount)
	case e.truth == positive:
		l.sum(&m.Caught, e.amount)
	case t == stopped:
		l.sum(&m.Refused, e.amount)
	default:
		l.sum(&m.Reviewed, e.amount)
	}
}

func (l *ledger) finish(out *appv1.BacktestReport) {
	if l.amount.Field == "" {
		return
	}
	for total, lost := range l.lost {
		*total += lost
	}
	out.AmountField, out.CurrencyField = l.amount.Field, l.amount.CurrencyField
	for _, m := range out.Tested.Money {
		out.Money = append(out.Money, l.sums[m.Currency]...)
	}
	if l.unpriced > 0 {
		out.Warnings = append(out.Warnings, fmt.Sprintf("the money leaves out %d of the events: %s is missing, negative "+
			"or too large, or the currency is too long or not among the first %d", l.unpriced, l.amount.Field, maxCurrencies))
	}
}
