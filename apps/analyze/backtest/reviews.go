package backtest

import (
	"slices"
	"time"

	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/duration"
)

const (
	// A label after reviewWindow is no verdict, because an order is not held for that long.
	reviewWindow = 7 * duration.Day
	// A new value within correctionWindow corrects a verdict before it has any effect.
	correctionWindow = time.Hour
	// With fewer than minReviewed mature frauds, an interval allows for reviews that miss a further unmeasuredMisses.
	minReviewed, unmeasuredMisses = 10, 0.3
)

// fate is what a review did with an event at the time.
type fate uint8

const (
	undecided fate = iota // it had no review, or that is still open
	rejected              // its verdict was true
	released              // its verdict was false, or it got none in time
)

// wasReviewed reports whether an event went to a review at the time. A decline that is not obeyed is none, and neither
// is an outcome whose meaning has been lost with its version.
func (r *reporter) wasReviewed(result Result) bool {
	outcome := result.Judgment.GetDecision().GetOutcome()
	if result.History || outcome == "decline" || treatmentOf(r.active, outcome) != reviewed {
		return false
	}
	return outcome == "review" || slices.Contains(spec.Outcomes(r.active.DecideSpec), outcome)
}

// fateOf takes the first value of a reviewed event's label for the verdict.
func (r *reporter) fateOf(result Result) fate {
	if r.out.Label < 0 || !r.wasReviewed(result) {
		return undecided
	}
	f, deadline := undecided, reviewWindow.Microseconds()
	for _, label := range result.Changes {
		if label.Id != r.query.Event.Labels[r.out.Label].Id {
			continue
		}
		waited, observed := delayOf(result.Row, label)
		switch {
		case !observed:
		case waited > deadline && f == undecided:
			return released
		case waited > deadline:
			return f
		case label.Value:
			f, deadline = rejected, waited+correctionWindow.Microseconds()
		default:
			f, deadline = released, waited+correctionWindow.Microseconds()
		}
	}
	if f == undecided && min(result.Age(), r.evidence.maturity) > deadline { // only a young age is exact
		return released
	}
	return f
}

// reviewedFraud groups the reviewed events whose label is true.
type reviewedFraud struct{ Missed, Young bool }

// misses is what is known of the share of the frauds that reviews let through.
type misses struct {
	missed, frauds float64
	// measured is set if those are enough, and all mature. Otherwise some may still get their chargeback.
	measured bool
}

func (v *evidence) misses() (m misses) {
	for _, isYoung := range []bool{false, true} {
		missed := v.Reviews.get(reviewedFraud{true, isYoung}).Events
		m.missed += missed
		m.frauds += missed + v.Reviews.get(reviewedFraud{false, isYoung}).Events
		if !isYoung && m.frauds >= minReviewed {
			m.measured = true
			break
		}
	}
	return m
}

func (m misses) rate() float64 { return m.missed / max(1, m.frauds) }

func (m misses) deviation() float64 {
	if !m.measured {
		return unmeasuredMisses / z95
	}
	return shareDeviation(m.rate(), m.frauds)
}
