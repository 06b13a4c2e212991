package eval

import (
	"slices"
	"time"
)

// outcome is what the policy decided.
type outcome string

const (
	review  outcome = "review"
	decline outcome = "decline"
)

// ungrouped starts the group of a case that has no key, and so is a group of its own.
const ungrouped = "\x00"

// scoredCase is a tested event with its label and Granary's decision. It is all that the metrics know of an event.
type scoredCase struct {
	line int
	id   string
	time time.Time
	// entities are the keys that the event names. The first is the case's group: it is resampled as one, and card
	// precision counts it once.
	entities []string
	// cents is in the currency's minor unit.
	cents              int64
	currency           string
	labelled, positive bool

	probability float64
	outcome     outcome
	rule        string
	// model is 0 before the first training.
	model    uint64
	degraded bool
}

// scoredSet is the tested cases of one model, in time order, and the methods to compare it with.
type scoredSet struct {
	cases []scoredCase
	terms terms
	// entities names the keys of a case.
	entities []string
	// priced reports whether the cases have amounts.
	priced bool
	// unscored means that no model gives the cases a probability.
	unscored bool
	// declining is the outcome that the verdict reports.
	declining outcome
	marks     []mark
	// models are ranked before the baselines. The default is the cases' probability.
	models, baselines []ranker
	detectors         []detector
}

// mark is the probability from which a policy gives an outcome.
type mark struct {
	probability float64
	outcome     outcome
}

// terms are the words of a report that depend on the domain.
type terms struct {
	title string
	// These are plural nouns.
	rows, cases, positives, negatives, groups, merchants string
	// These are singular nouns.
	positive, account, group string
	// declined and untrained start sentences that go on with a number of cases.
	declined, untrained string
	declining, refused  string
}

var fraudTerms = terms{title: "Fraud evaluation", rows: "transactions", cases: "charges", positives: "frauds",
	negatives: "genuine charges", groups: "accounts", merchants: "merchants", positive: "fraud", account: "account",
	group: "Card", declined: "The policy would have declined", untrained: "The starter rules, not a model, decided",
	declining: "Declining", refused: "refused"}

// ranker is a method that gives each case a score.
type ranker struct {
	method string
	scores []float64
}

// detector is a method that flags some cases.
type detector struct {
	method string
	flags  []bool
}

func column[T, V any](rows []T, value func(T) V) []V {
	values := make([]V, len(rows))
	for i, row := range rows {
		values[i] = value(row)
	}
	return values
}

// where returns the indexes of the cases that match.
func (s *scoredSet) where(match func(i int) bool) (indexes []int) {
	for i := range s.cases {
		if match(i) {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

func (s *scoredSet) groups() grouping {
	return groupBy(s.cases, func(c scoredCase) string { return c.entities[0] })
}

// unweighted counts every case once.
func (s *scoredSet) unweighted() []int { return slices.Repeat([]int{1}, len(s.cases)) }

func sumAt(weights, indexes []int) (sum int) {
	for _, i := range indexes {
		sum += weights[i]
	}
	return sum
}

// share is NaN for 0 of 0, which the bootstrap takes as undefined.
func share(part, total int) float64 { return float64(part) / float64(total) }
