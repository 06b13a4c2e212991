package eval

import (
	"fmt"
	"time"

	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// FraudResult is the outcome of the evaluation of fraud decisions, or of an app.
type FraudResult struct {
	Replay
	FraudProtocol
	LabelDelaySeconds float64 `json:"labelDelaySeconds"`
	// Labels is the number of labels sent.
	Labels int `json:"labels"`
	// Excluded counts the charges that ExcludeKnownFrom left untested.
	Excluded int `json:"excluded"`
	// Quality is that of the open loop, in which every case takes place and gets its label.
	Quality
	// ClosedLoop is nil if it was not run.
	ClosedLoop *ClosedLoop `json:"closedLoop,omitempty"`

	terms terms
	notes []string
}

func (r *FraudResult) measure(cases []fraudCase, policy *fraudv1.Policy) {
	s := &scoredSet{
		cases:    column(cases, func(c fraudCase) scoredCase { return c.scoredCase }),
		terms:    r.terms,
		entities: []string{"account", "merchant"},
		priced:   true, declining: decline,
		marks: []mark{{policy.GetReviewThreshold(), review}, {policy.GetDeclineThreshold(), decline}},
	}
	s.detectors = []detector{
		{"granary alerts", column(cases, func(c fraudCase) bool { return c.alerted })},
		{"granary declines", s.declined()},
	}
	s.addBaselines(cases, true, true)
	r.Quality = s.measure()
	r.setVerdict()
}

// Report presents the result.
func (r *FraudResult) Report() Report {
	report := Report{Title: r.terms.title, Verdict: r.Verdict, Facts: r.facts(), Notes: append(r.rejections(), r.notes...)}
	if r.set.baselines[0].method == twoLineRule {
		report.Notes = append(report.Notes, fmt.Sprintf("The two-line rule flags amounts above 3 times the %s's mean, "+
			"and %s whose latest label is %s.", r.terms.account, r.terms.merchants, r.terms.positive))
	}
	r.addTo(&report)
	r.addClosedLoop(&report)
	return report
}

func (r *FraudResult) facts() []Fact {
	t, delay := r.terms, r.LabelDelay.String()
	if r.LabelDelay%day == 0 {
		delay = fmt.Sprintf("%dd", r.LabelDelay/day)
	}
	if r.FraudsOnly {
		delay += ", " + t.positives + " only"
	}
	facts := []Fact{
		{"data", r.Data},
		{"replayed", english.Sprintf("%d %s, %d labels (delay %s)", r.Replayed, t.rows, r.Labels, delay)},
		{"test period", r.describe()},
		{"tested", english.Sprintf("%d %s, %d of them %s", r.Tested, t.cases, r.Frauds, t.positive)},
	}
	if !r.ExcludeKnownFrom.IsZero() {
		facts = append(facts, Fact{"excluded", english.Sprintf("%d %s of %s with a known %s since %s",
			r.Excluded, t.cases, t.groups, t.positive, r.ExcludeKnownFrom.UTC().Format(time.DateOnly))})
	}
	return facts
}
