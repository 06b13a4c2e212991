package backtest

import (
	"fmt"
	"math"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/duration"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// A report warns if at least minLate true labels, and more than a share of maxLate, arrived after the maturity.
const minLate, maxLate = 5, 0.2

// estimate adds the expected labels of young events to the report, and warns of those that it cannot estimate.
func (r *reporter) estimate() *estimator {
	e, out := newEstimator(r.evidence), r.report
	r.report.Warnings = append(r.report.Warnings, e.lateWarning(out.Label)...)
	r.report.Warnings = append(r.report.Warnings, e.obstacles(out.Label)...)
	for t, cohorts := range e.young {
		e.fill(t, cohorts)
	}
	if out.Tested.Young == 0 {
		return e
	}
	for _, m := range out.Money {
		out.EstimatedMoney = append(out.EstimatedMoney, r.estimateMoney(e, m))
	}
	_, delays := e.lateLabels()
	out.Estimate = fmt.Sprintf("%s younger than %s may still get a label (%d of those tested), so theirs are "+
		"estimated from the rates and delays of mature events (%.0f true)", e.eventsThat(true), e.maturityText(),
		out.Tested.Young, delays)
	return e
}

func (v *evidence) maturityText() string {
	return duration.Format(time.Duration(v.maturity) * time.Microsecond)
}

// lateWarning returns at most one.
func (v *evidence) lateWarning(label string) []string {
	late, all := v.lateLabels()
	if late < minLate || late <= maxLate*all {
		return nil
	}
	return []string{fmt.Sprintf("%.0f of %.0f true labels took longer than %s, so some events count as false too early; "+
		"raise labels.%s.after", late, all, v.maturityText(), label)}
}

// awaits reports whether some of the reviewed events, or of the others, are young.
func (v *evidence) awaits(wasReviewed bool) bool {
	for key := range v.Ages {
		if key.Cohort.Truth == young && key.Cohort.Stratum.Reviewed == wasReviewed {
			return true
		}
	}
	return false
}

// eventsThat names the young events that are estimated, or the others. Only the reviewed ones may be either.
func (e *estimator) eventsThat(areEstimated bool) string {
	passed, reviewed := e.delays[false].problem == "", e.delays[true].problem == ""
	switch {
	case passed == reviewed || !e.awaits(true):
		return "events"
	case reviewed == areEstimated:
		return "reviewed events"
	}
	return "unreviewed events"
}

// obstacles says why young events are not estimated.
func (e *estimator) obstacles(label string) []string {
	text := "the labels of " + e.eventsThat(false) + " younger than " + e.maturityText() + " are not estimated, because "
	switch {
	case !e.awaits(false) && !e.awaits(true):
	case e.all.mature.exposure == 0:
		return []string{fmt.Sprintf("the unlabelled events are too young to count as false, and there are no mature ones "+
			"to estimate them from; if labels take less than %s, lower labels.%s.after", e.maturityText(), label)}
	case e.awaits(false) && e.delays[false].problem != "":
		return []string{text + e.delays[false].problem}
	case e.awaits(true) && e.delays[true].problem != "":
		return []string{text + e.delays[true].problem}
	}
	return nil
}

func (e *estimator) fill(t *appv1.Tally, cohorts table[cohort]) {
	for c, sum := range cohorts.sorted() {
		o, ok := e.oddsOf(c)
		if !ok {
			continue
		}
		t.Young += uint64(sum.Events)
		t.YoungPositive += o.events * sum.Events
		m := moneyIn(t, c.Currency)
		m.YoungPositive += o.money * sum.amount()
		m.YoungNegative += (1 - o.money) * sum.amount()
	}
}

// releasedMoney returns the part of a tally's young positive money that reviews have let through.
func (e *estimator) releasedMoney(t *appv1.Tally, currency string) (amount float64) {
	for c, sum := range e.young[t].sorted() {
		if o, ok := e.oddsOf(c); ok && c.Fate == released && c.Currency == currency {
			amount += o.money * sum.amount()
		}
	}
	return amount
}

// moneyIn returns an empty sum if the tally lacks the currency.
func moneyIn(t *appv1.Tally, currency string) *appv1.TallyMoney {
	for _, m := range t.GetMoney() {
		if m.Currency == currency {
			return m
		}
	}
	return &appv1.TallyMoney{}
}

// estimateMoney books the young events of each outcome.
func (r *reporter) estimateMoney(e *estimator, known *appv1.BacktestMoney) *appv1.BacktestMoney {
	m, d := proto.CloneOf(known), r.query.Event.Decider
	if m.Decisions == "actual" || m.Decisions == "active" {
		d = r.active
	}
	missed := moneyIn(r.report.Tested, m.Currency).YoungPositive
	for _, o := range r.report.Outcomes {
		tallies := map[string]*appv1.Tally{"actual": o.Actual, "active": o.Active, "tested": o.Tested, "shadow": o.Shadow}
		part := moneyIn(tallies[m.Decisions], m.Currency)
		caught := part.YoungPositive
		switch treatmentOf(d, o.Name) {
		case passed:
			continue
		case reviewed:
			m.Reviewed += part.YoungNegative
			caught -= e.releasedMoney(tallies[m.Decisions], m.Currency)
		case stopped:
			m.Refused += part.YoungNegative
		}
		m.Caught += caught
		missed -= caught
		m.Unlabelled = remainder(m.Unlabelled - part.YoungPositive - part.YoungNegative)
	}
	m.Missed += remainder(missed)
	return m
}

// remainder removes the rounding error from a difference of amounts.
func remainder(amount float64) float64 {
	return max(0, math.Round(amount*plan.AmountScale)/plan.AmountScale)
}
