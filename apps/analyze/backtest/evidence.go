package backtest

import (
	"bytes"
	"cmp"
	"encoding/gob"
	"math"
	"sort"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// A label's maturity is divided into this many periods of event time, and steps of delay.
const periods, delaySteps = 128, 1024

// maturePeriod stands for all periods whose events are mature.
const maturePeriod = math.MinInt64

// truth is what is known of the money of an event. It may differ from the label so far.
type truth uint8

const (
	missing truth = iota
	positive
	negative
	young    // it may still be reported
	censored // the event was stopped, so it will not be reported
	void     // the event failed, and moved no money whatever its label
)

// transition groups events by the outcomes of both versions. With Stopped, Active is the rule that stopped them at the
// time, or would have without the holdout.
type transition struct {
	Active, Tested string
	Stopped        bool
}

// stratum groups the events that are assumed to have the same rate of true labels.
type stratum struct {
	Transition transition
	Rule       string
	// Band places the score among [RoundThresholds], from 1.
	Band int
	// Reviewed events get their labels sooner.
	Reviewed bool
}

// cohort is the events of a stratum that have one truth, one currency and one fate.
type cohort struct {
	Stratum  stratum
	Truth    truth
	Currency string
	Fate     fate
}

func (e item) cohort() cohort { return cohort{e.stratum, e.truth, e.currency, e.fate} }

type agedCohort struct {
	Cohort cohort
	Period int64
}

// evidence has the sums from which a report estimates labels and computes costs. Those of several workers add up.
type evidence struct {
	// Now is the end of the data.
	Now      int64
	Ages     table[agedCohort]
	Delays   table[delay]
	Reviews  table[reviewedFraud]
	Stakes   table[stake]
	Calendar calendar
	// Hindsight counts the events that matched a row of a named list which they had not looked up at the time.
	Hindsight uint64
	// Young is the encoded form of young, by the index in [allTallies].
	Young map[int]table[cohort]

	young map[*appv1.Tally]table[cohort]
	// maturity is 0 if nothing is estimated.
	maturity int64
}

func newEvidence(e *plan.Event, out Output) *evidence {
	v := &evidence{Ages: table[agedCohort]{}, Delays: table[delay]{}, Reviews: table[reviewedFraud]{},
		Stakes: table[stake]{}, Calendar: calendar{}, young: map[*appv1.Tally]table[cohort]{}}
	if out.Label >= 0 && e.Labels[out.Label].OtherwiseFalse && !out.NoEstimate {
		v.maturity = e.Labels[out.Label].Maturity()
	}
	return v
}

// truthOf also returns the label so far, or nil.
func (r *reporter) truthOf(result Result) (truth, *bool) {
	event, label := r.query.Event, r.out.Label
	if label < 0 {
		return missing, nil
	}
	value, known := result.Truth(event, label)
	var given *bool
	if known {
		given = &value
	}
	unless, stopped := spec.Index(event.Labels, event.Labels[label].Unless), result.Stopped(event)
	switch {
	case stopped && !known:
		return censored, nil
	case !stopped && unless >= 0 && result.Labels[unless].GetValue():
		return void, given
	case value:
		return positive, given
	case result.Awaits(event, label), known && r.mayTurnTrue(result):
		return young, given
	case known:
		return negative, given
	}
	return missing, nil
}

// mayTurnTrue reports whether a false label only says that no chargeback had come yet. That is so for a reviewer's
// verdict, and for the column of a file that was imported while the event was young.
func (r *reporter) mayTurnTrue(result Result) bool {
	if !r.evidence.isYoung(result) {
		return false
	}
	importedYoung := result.Labels[r.out.Label].GetImported() && result.Arrived-result.Time < r.evidence.maturity
	return importedYoung || r.wasReviewed(result)
}

// observe adds an event to the evidence, and returns its stratum.
func (r *reporter) observe(result Result, e item) stratum {
	v, d, actual := r.evidence, result.Decision, result.Judgment.GetDecision()
	if e.truth == positive && e.fate != undecided {
		v.Reviews.add(reviewedFraud{e.fate == released, v.isYoung(result)}, total{Events: 1})
	}
	if v.maturity == 0 {
		return stratum{}
	}
	v.Now = max(v.Now, result.Time+result.Age())
	band := r.bandOf(d)
	stops := stratum{Band: band, Transition: transition{Active: cmp.Or(actual.GetHoldout().GetRule(), actual.GetRule()),
		Tested: cmp.Or(d.Holdout.GetOutcome(), d.Outcome), Stopped: true}}
	if result.Stopped(r.query.Event) { // those with a label are no fair sample
		return stops
	}
	if actual.GetHoldout() != nil && !v.isYoung(result) {
		heldOut := cohort{Stratum: stops, Truth: e.truth, Currency: e.currency}
		v.Ages.add(agedCohort{heldOut, maturePeriod}, totalOf(e.price))
	}
	e.stratum = stratum{Transition: transition{Active: result.active.outcome, Tested: d.Outcome}, Band: band,
		Rule: cmp.Or(d.Shadow.GetRule(), d.Rule, result.active.rule), Reviewed: r.wasReviewed(result)}
	if e.truth != void {
		v.Ages.add(agedCohort{e.cohort(), v.orMature(result.Time / v.periodLength())}, totalOf(e.price))
	}
	if e.truth == positive {
		v.addDelay(result, result.Labels[r.out.Label], e.stratum.Reviewed)
	}
	return e.stratum
}

func (r *reporter) bandOf(d *appv1.Decision) int {
	for i, score := range d.Scores {
		if score.Value != nil && !score.Shadow && r.report.Models[i].Thresholds != nil {
			return 1 + sort.Search(len(RoundThresholds), func(i int) bool { return RoundThresholds[i] > *score.Value })
		}
	}
	return 0
}

func (v *evidence) periodLength() int64 { return max(1, v.maturity/periods) }

func (v *evidence) stepOf(delay int64) int64 {
	return int64(delaySteps * min(1, float64(max(0, delay))/float64(v.maturity+1)))
}

// ageOf returns that of the middle of a young period, in steps.
func (v *evidence) ageOf(period int64) int64 {
	oldest := v.Now - period*v.periodLength()
	return v.stepOf((oldest + max(0, oldest-v.periodLength())) / 2)
}

func (v *evidence) isAmongLatest(period, n int64) bool { return period >= v.Now/v.periodLength()-n }

func (v *evidence) isYoung(result Result) bool { return v.maturity > 0 && result.Age() < v.maturity }

func (v *evidence) orMature(period int64) int64 {
	if period < (v.Now-v.maturity)/v.periodLength() {
		return maturePeriod
	}
	return period
}

func (v *evidence) tally(e item, t *appv1.Tally) {
	if e.truth == young && e.label == nil && v.maturity > 0 {
		v.youngIn(t).add(e.cohort(), totalOf(e.price))
	}
}

func (v *evidence) youngIn(t *appv1.Tally) table[cohort] {
	if v.young[t] == nil {
		v.young[t] = table[cohort]{}
	}
	return v.young[t]
}

// addReference adds events from before the range, whose own labels need no estimate.
func (v *evidence) addReference(other *evidence) {
	v.Delays.merge(other.Delays)
	v.Reviews.merge(other.Reviews)
	for key, sum := range other.Ages {
		if key.Cohort.Truth == young {
			key.Cohort.Truth = missing
		}
		v.Ages.add(key, *sum)
	}
}

// merge leaves the tallies to the caller.
func (v *evidence) merge(other *evidence) {
	v.Now = max(v.Now, other.Now)
	v.Ages.merge(other.Ages)
	v.Delays.merge(other.Delays)
	v.Stakes.merge(other.Stakes)
	v.Reviews.merge(other.Reviews)
	v.Hindsight += other.Hindsight
	for key, s := range other.Calendar {
		v.Calendar.add(key, s)
	}
}

func (v *evidence) encode(report *appv1.BacktestReport) []byte {
	v.Young = map[int]table[cohort]{}
	for i, t := range allTallies(report) {
		if v.young[t] != nil {
			v.Young[i] = v.young[t]
		}
	}
	var data bytes.Buffer
	_ = gob.NewEncoder(&data).Encode(v) // it cannot fail
	return data.Bytes()
}

func decodeEvidence(data []byte, report *appv1.BacktestReport) (*evidence, error) {
	v := &evidence{young: map[*appv1.Tally]table[cohort]{}}
	err := gob.NewDecoder(bytes.NewReader(data)).Decode(v)
	for i, t := range allTallies(report) {
		v.young[t] = v.Young[i]
	}
	return v, err
}
