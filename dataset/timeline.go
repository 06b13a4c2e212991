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
	rows := stepsOf(s, func(t Transaction) []Step { return []Step{{Transaction: t, At: t.Time}} })
	if !s.Has("fraud") {
		return rows
	}
	labels := stepsOf(s, func(t Transaction) []Step {
		if !t.Labelled {
			return nil
		}
		return []Step{{t, true, labelTime(t.Time, delay, now)}}
	})
	return interleave(rows, labels, func(label, row Step) bool { return label.At.Before(row.At) })
}

// stepsOf yields the steps of each row in one pass.
func stepsOf[T, S any](s *Set[T], steps func(T) []S) iter.Seq2[S, error] {
	return func(yield func(S, error) bool) {
		for row, err := range s.All() {
			if err != nil {
				var none S
				yield(none, err)
				return
			}
			for _, step := range steps(row) {
				if !yield(step, nil) {
					return
				}
			}
		}
	}
}

func labelTime(row time.Time, delay time.Duration, now time.Time) time.Time {
	return row.Add(max(min(delay, now.Sub(row)), 0))
}

// interleave merges the steps of the rows with those of their labels. The labels come from a second pass that trails
// the first, because a week of pending labels may not fit in memory.
func interleave[S any](rows, labels iter.Seq2[S, error], precedes func(label, row S) bool) iter.Seq2[S, error] {
	return func(yield func(S, error) bool) {
		next, stop := iter.Pull2(labels)
		defer stop()
		label, labelErr, more := next()
		for row, err := range rows {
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
