package eval

import (
	"fmt"
	"time"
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
	// Frauds, Unlabelled and Untrained count tested charges. The untrained ones were decided before there was a model.
	Frauds     int `json:"frauds"`
	Unlabelled int `json:"unlabelled"`
	Untrained  int `json:"untrained"`
	// ModelVersion is that of the last decision.
	ModelVersion uint64      `json:"modelVersion"`
	Rankings     []Ranking   `json:"rankings"`
	Detections   []Detection `json:"detections"`
}

func (r *FraudResult) measure(cases []fraudCase) {
	scores := func(score func(fraudCase) float64) []sample {
		samples := make([]sample, len(cases))
		for i, c := range cases {
			samples[i] = sample{score(c), c.Fraud, c.Account, c.Time.Truncate(day).Unix()}
		}
		return samples
	}
	rule := scores(func(c fraudCase) float64 { return float64(indicator(c.rule)) })
	r.Rankings = []Ranking{
		rank("granary", scores(func(c fraudCase) float64 { return c.probability })),
		rank("two-line rule", rule),
		rank("amount", scores(func(c fraudCase) float64 { return float64(c.Cents) })),
		rank("chance", scores(func(fraudCase) float64 { return 0 })),
	}
	r.Detections = []Detection{
		detect("granary alerts", scores(func(c fraudCase) float64 { return float64(indicator(c.alerted)) })),
		detect("granary declines", scores(func(c fraudCase) float64 { return float64(indicator(c.declined)) })),
		detect("two-line rule", rule),
	}
	for _, c := range cases {
		r.Untrained += indicator(c.model == 0)
		r.ModelVersion = c.model
	}
}

// Report presents the result.
func (r *FraudResult) Report() Report {
	rankings := Table{Header: []string{"Ranked by", "Average precision", "AUC", "Card precision@100"}}
	precision := chart{Title: "Precision and recall", X: axis{"Recall", 1}, Y: axis{"Precision", 1}}
	roc := chart{Title: "ROC curve", X: axis{"False positive rate", 1}, Y: axis{"Recall", 1}}
	for _, m := range r.Rankings {
		rankings.add(m.Method, metric(m.AveragePrecision), metric(m.AUC), metric(m.CardPrecision))
		precision.Curves = append(precision.Curves, curve{m.Method, m.precisionRecall})
		roc.Curves = append(roc.Curves, curve{m.Method, m.roc})
	}
	detections := Table{Header: []string{"Flagged by", "Flagged", "Frauds", "Precision", "Recall"}}
	for _, m := range r.Detections {
		detections.add(m.Method, english.Sprint(m.Flagged), english.Sprint(m.Caught), metric(m.Precision), metric(m.Recall))
	}
	return Report{Title: "Fraud evaluation", Facts: r.facts(), Notes: r.notes(), Tables: []Table{rankings, detections},
		Charts: []chart{precision, roc}}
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

func (r *FraudResult) notes() []string {
	notes := append(r.rejections(),
		"The two-line rule flags amounts above 3 times the account's mean, and merchants whose latest label is fraud.")
	if r.Untrained > 0 {
		notes = append(notes, english.Sprintf("The starter rules decided %d tested charges: a model needs more "+
			"labelled history, or a shorter label delay.", r.Untrained))
	}
	if r.Unlabelled > 0 {
		notes = append(notes, english.Sprintf("%d tested charges have no label and count as genuine.", r.Unlabelled))
	}
	if r.Frauds < 100 {
		notes = append(notes, "With fewer than 100 frauds tested, the figures are rough.")
	}
	return notes
}
