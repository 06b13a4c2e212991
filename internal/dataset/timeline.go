package dataset

import (
	"iter"
	"time"

	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// DefaultLabelDelay is how long after a charge its label is assumed to be known.
const DefaultLabelDelay = 7 * 24 * time.Hour

// Step is a transaction, or the arrival of its label.
type Step struct {
	Transaction
	Label bool
	At    time.Time
}

// Event returns the step's event, without an event id.
func (s Step) Event() *granaryv1.Event {
	if s.Label {
		return s.LabelEvent(s.At)
	}
	return s.Transaction.Event()
}

// Timeline merges transactions and their delayed labels into time order, so that a model does not see a label
// early. A label is dated no later than now, and no earlier than its charge.
func Timeline(s *Set[Transaction], delay time.Duration, now time.Time) iter.Seq2[Step, error] {
	return func(yield func(Step, error) bool) {
		// A second pass trails the first, because a week of pending labels may not fit in memory.
		next, stop := iter.Pull2(labels(s, delay, now))
		defer stop()
		label, labelErr, more := next()
		for t, err := range s.All() {
			for ; more && label.At.Before(t.Time); label, labelErr, more = next() {
				if !yield(label, labelErr) {
					return
				}
			}
			if !yield(Step{Transaction: t, At: t.Time}, err) {
				return
			}
		}
		for more && yield(label, labelErr) {
			label, labelErr, more = next()
		}
	}
}

func labels(s *Set[Transaction], delay time.Duration, now time.Time) iter.Seq2[Step, error] {
	return func(yield func(Step, error) bool) {
		if !s.Has("fraud") {
			return
		}
		for t, err := range s.All() {
			at := t.Time.Add(max(min(delay, now.Sub(t.Time)), 0))
			if (t.Labelled || err != nil) && !yield(Step{t, true, at}, err) {
				return
			}
		}
	}
}
