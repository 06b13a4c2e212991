package eval

import (
	"fmt"
	"time"

	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// FraudResult is the outcome of a fraud evaluation.
type FraudResult struct {
	Replay
	FraudProtocol
	LabelDelaySeconds float64 `json:"labelDelaySeconds"`
	// Labels is the number of labels sent.
	Labels int `json:"labels"`
	// Excluded counts the charges that ExcludeKnownFrom left untested.
	Excluded int `json:"excluded"`
	Quality
}

func (r *FraudResult) measure(cases []fraudCase, policy *fraudv1.Policy) {
	s := &scoredSet{
		cases:    column(cases, func(c fraudCase) scoredCase { return c.scoredCase }),
		terms:    terms{cases: "charges", positives: "frauds", negatives: "genuine charges", groups: "accounts"},
		entities: []string{"account", "merchant"},
		priced:   true,
		reviewAt: policy.GetReviewThreshold(), declineAt: policy.GetDeclineThreshold(),
		baselines: []ranker{
			{"two-line rule", column(cases, func(c fraudCase) float64 { return float64(indicator(c.flagged)) })},
			{"amount", column(cases, func(c fraudCase) float64 { return float64(c.cents) })},
			{"chance", make([]float64, len(cases))},
			{"charges in 24 h", column(cases, func(c fraudCase) float64 { return float64(c.dailyCharges) })},
		},
	}
	s.detectors = []detector{
		{"granary alerts", column(cases, func(c fraudCase) bool { return c.alerted })},
		{"granary declines", s.declined()},
		{"two-line rule", column(cases, func(c fraudCase) bool { return c.flagged })},
	}
	r.Quality = s.measure()
	r.Verdict = r.verdict()
}

// Report presents the result.
func (r *FraudResult) Report() Report {
	report := Report{Title: "Fraud evaluation", Verdict: r.Verdict, Facts: r.facts(), Notes: append(r.rejections(),
		"The two-line rule flags amounts above 3 times the account's mean, and merchants whose latest label is fraud.")}
	r.addTo(&report)
	return report
}

func (r *FraudResult) facts() []Fact {
	delay := r.LabelDelay.String()
	if r.LabelDelay%day == 0 {
		delay = fmt.Sprintf("%dd", r.LabelDelay/day)
	}
	if r.FraudsOnly {
		delay += ", frauds only"
	}
	facts := []Fact{
		{"data", r.Data},
		{"replayed", english.Sprintf("%d transactions, %d labels (delay %s)", r.Replayed, r.Labels, delay)},
		{"test period", r.describe()},
		{"tested", english.Sprintf("%d charges, %d of them fraud", r.Tested, r.Frauds)},
	}
	if !r.ExcludeKnownFrom.IsZero() {
		facts = append(facts, Fact{"excluded", english.Sprintf("%d charges of accounts with a known fraud since %s",
			r.Excluded, r.ExcludeKnownFrom.UTC().Format(time.DateOnly))})
	}
	return facts
}
