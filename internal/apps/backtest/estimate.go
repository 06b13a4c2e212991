package backtest

import (
	"fmt"
	"math"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/internal/base/duration"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// maxLate is the share of true labels that may arrive after the maturity without a warning.
const maxLate = 0.2

// estimate adds the expected labels of young events to the report.
func (r *reporter) estimate() *estimator {
	e, out := newEstimator(r.evidence), r.report
	maturity := duration.Format(time.Duration(e.maturity) * time.Microsecond)
	delays := e.delays(delaySteps)
	if late := delays - e.delays(delaySteps-1); late >= minDelays && late > maxLate*delays {
		r.warn("%.0f of %.0f true labels took longer than %s, so some events count as false too early; raise labels.%s.after",
			late, delays, maturity, out.Label)
	}
	switch {
	case len(e.young) == 0:
		return e
	case e.all.mature.exposure == 0:
		r.warn("the unlabelled events are too young to count as false, and there are no mature ones to estimate them "+
			"from; if labels take less than %s, lower labels.%s.after", maturity, out.Label)
		return e
	}
	for t, cohorts := range e.young {
		e.fill(t, cohorts)
	}
	for _, m := range out.Money {
		out.EstimatedMoney = append(out.EstimatedMoney, r.estimateMoney(m))
	}
	out.Estimate = fmt.Sprintf("events younger than %s may still get a label (%d of those tested), so theirs are "+
		"estimated from the rates and delays of mature events (%.0f true)", maturity, out.Tested.Young, delays)
	return e
}

func (e *estimator) fill(t *appv1.Tally, cohorts table[cohort]) {
	for c, sum := range cohorts.sorted() {
		o, _ := e.oddsOf(c)
		t.Young += uint64(sum.Events)
		t.YoungPositive += o.events * sum.Events
		m := moneyIn(t, c.Currency)
		m.YoungPositive += o.money * sum.amount()
		m.YoungNegative += (1 - o.money) * sum.amount()
	}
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
func (r *reporter) estimateMoney(known *appv1.BacktestMoney) *appv1.BacktestMoney {
	m, d := proto.CloneOf(known), r.query.Event.Decider
	if m.Decisions == "actual" || m.Decisions == "active" {
		d = r.active
	}
	missed := moneyIn(r.report.Tested, m.Currency).YoungPositive
	for _, o := range r.report.Outcomes {
		tallies := map[string]*appv1.Tally{"actual": o.Actual, "active": o.Active, "tested": o.Tested, "shadow": o.Shadow}
		part := moneyIn(tallies[m.Decisions], m.Currency)
		switch treatmentOf(d, o.Name) {
		case passed:
			continue
		case reviewed:
			m.Reviewed += part.YoungNegative
		case stopped:
			m.Refused += part.YoungNegative
		}
		m.Caught += part.YoungPositive
		missed -= part.YoungPositive
		m.Unlabelled = remainder(m.Unlabelled - part.YoungPositive - part.YoungNegative)
	}
	m.Missed += remainder(missed)
	return m
}

// remainder removes the rounding error from a difference of amounts.
func remainder(amount float64) float64 {
	return max(0, math.Round(amount*plan.AmountScale)/plan.AmountScale)
}
