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
	labels := func(yield func(Step, error) bool) {
		if !s.Has("fraud") {
			return
		}
		for t, err := range s.All() {
			if (t.Labelled || err != nil) && !yield(Step{t, true, labelTime(t.Time, delay, now)}, err) {
				return
			}
		}
	}
	return interleave(s, labels, func(t Transaction) Step { return Step{Transaction: t, At: t.Time} },
		func(label, row Step) bool { return label.At.Before(row.At) })
}

func labelTime(row time.Time, delay time.Duration, now time.Time) time.Time {
	return row.Add(max(min(delay, now.Sub(row)), 0))
}

// interleave merges the steps of the rows with those of their labels. The labels come from a second pass that trails
// the first, because a week of pending labels may not fit in memory.
func interleave[T, S any](
	s *Set[T], labels iter.Seq2[S, error], step func(T) S, precedes func(label, row S) bool,
) iter.Seq2[S, error] {
	return func(yield func(S, error) bool) {
		next, stop := iter.Pull2(labels)
		defer stop()
		label, labelErr, more := next()
		for t, err := range s.All() {
			row := step(t)
			for ; more && (labelErr != nil || precedes(label, row)); label, labelErr, more = next() {
				if !yield(label, labelErr) {
					return
				}
			}
			if !yield(row, err) {
				return
			}
		}
		for more && yield(label, labelErr) {
			label, labelErr, more = next()
		}
	}
}
