package eval

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/granary-dev/granary/dataset"
)

const day = 24 * time.Hour

// FraudProtocol says how transactions are replayed and which are tested.
type FraudProtocol struct {
	// Period starts by default at the last fifth of the rows before its end.
	Period
	LabelDelay time.Duration `json:"-"`
	// FraudsOnly withholds the labels of genuine transactions.
	FraudsOnly bool `json:"fraudsOnly"`
	// ExcludeKnownFrom, if set, leaves an account untested from the first UTC day after a label revealed a fraud that
	// took place at or after this time.
	ExcludeKnownFrom time.Time `json:"excludeKnownFrom,omitzero"`

	// onlyLabelled leaves a row without a label untested, instead of counting it as genuine.
	onlyLabelled bool
}

// FraudPlan is a fraud evaluation that is ready to run once.
type FraudPlan struct {
	data   Data[dataset.Transaction]
	result FraudResult
	cases  []fraudCase
	// unlabelled counts the rows of the test period that onlyLabelled leaves out.
	unlabelled int
	// obeys is set for the closed loop.
	obeys bool
}

// fraudCase is a tested charge, with what the baselines and the alerts say of it.
type fraudCase struct {
	scoredCase
	row, dailyCharges         int
	flagged, decided, alerted bool
}

func newFraudCase(t dataset.Transaction, row int) fraudCase {
	return fraudCase{row: row, scoredCase: scoredCase{
		line: t.Line, id: t.ID, time: t.Time, entities: []string{t.Account, t.Merchant},
		cents: t.Cents, currency: t.Currency, labelled: t.Labelled, positive: t.Fraud,
	}}
}

func (c *fraudCase) grain() string { return "account/" + c.entities[0] }

// labelQueue holds the charges whose labels are not yet known, oldest first.
type labelQueue []dataset.Transaction

// until removes and returns the charges up to a time.
func (q *labelQueue) until(t time.Time) []dataset.Transaction {
	n := 0
	for n < len(*q) && !(*q)[n].Time.After(t) {
		n++
	}
	due := (*q)[:n]
	*q = (*q)[n:]
	return due
}

// PlanFraud selects the tested transactions. It fails unless they include both frauds and genuine charges.
func PlanFraud(ctx context.Context, data Data[dataset.Transaction], protocol FraudProtocol) (*FraudPlan, error) {
	return planCases(ctx, data, protocol, fraudTerms)
}

func planCases(ctx context.Context, data Data[dataset.Transaction], protocol FraudProtocol, t terms,
) (_ *FraudPlan, err error) {
	if protocol.From.IsZero() {
		if protocol.From, err = lastFifth(ctx, data, protocol.Period); err != nil {
			return nil, err
		}
	}
	p := &FraudPlan{data: data, result: FraudResult{Replay: Replay{Data: data.Name}, FraudProtocol: protocol,
		LabelDelaySeconds: protocol.LabelDelay.Seconds(), terms: t}}
	if err := p.selectCases(ctx); err != nil {
		return nil, err
	}
	return p, p.countCases()
}

func lastFifth(ctx context.Context, data Data[dataset.Transaction], period Period) (time.Time, error) {
	var times []int64
	for t, err := range data.Rows {
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return time.Time{}, err
		}
		if period.over(t.Time) {
			break
		}
		times = append(times, t.Time.UnixMicro())
	}
	if len(times) == 0 {
		return period.Until, nil
	}
	return time.UnixMicro(times[len(times)*4/5]).UTC(), nil
}

func (p *FraudPlan) selectCases(ctx context.Context) error {
	r, rule, daily := &p.result, newFraudRule(p.result.LabelDelay), dailyCharges{}
	revealed := map[string]time.Time{}
	for t, err := range p.data.Rows {
		if err := cmp.Or(err, ctx.Err()); err != nil || r.over(t.Time) {
			return err
		}
		if r.Replayed++; t.Cents < 0 {
			continue
		}
		flagged, count := rule.next(t), daily.next(t)
		since, known := revealed[t.Account]
		switch {
		case t.Time.Before(r.From), t.Void:
		case r.onlyLabelled && !t.Labelled:
			p.unlabelled++
		case known && since.Before(t.Time.Truncate(day)):
			r.Excluded++
		default:
			c := newFraudCase(t, r.Replayed-1)
			c.flagged, c.dailyCharges = flagged, count
			p.cases = append(p.cases, c)
		}
		if t.Fraud && !known && !r.ExcludeKnownFrom.IsZero() && !t.Time.Before(r.ExcludeKnownFrom) {
			revealed[t.Account] = t.Time.Add(r.LabelDelay)
		}
	}
	return nil
}

func (p *FraudPlan) countCases() error {
	r := &p.result
	r.Tested, r.Frauds = len(p.cases), 0
	for _, c := range p.cases {
		r.Frauds += indicator(c.positive)
	}
	if r.Frauds == 0 || r.Frauds == r.Tested {
		return fmt.Errorf("the test period (%s) has %d %s and %d %s, but needs both",
			r.describe(), r.Frauds, r.terms.positives, r.Tested-r.Frauds, r.terms.negatives)
	}
	return nil
}
