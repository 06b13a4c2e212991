package eval

import (
	"fmt"
	"math/big"
	"strings"

	"github.com/granary-dev/granary/dataset"
)

const (
	// With fewer groups that have a positive case, the bootstrap understates the noise.
	minPositiveGroups = 10
	// With fewer positive cases, intervals of average precision are wider than about 0.1 on each side.
	ampleCases = 100
	// shownCurrencies keeps the report short. The JSON has all currencies.
	shownCurrencies = 3
)

// verdict says whether Granary beat the baselines, what the policy did, and what limits these findings.
func (q *Quality) verdict() string {
	t, tested := q.set.terms, len(q.set.cases)
	sentences := []string{q.Comparison.sentence("average precision", q.Rankings[0].AveragePrecision), q.policySentence()}
	switch {
	case q.positiveGroups < minPositiveGroups:
		sentences[0] = english.Sprintf("The data is too small to compare Granary with the baselines: that needs %s in at "+
			"least %d tested %s, not %d.", t.positives, minPositiveGroups, t.groups, q.positiveGroups)
	case q.Frauds < ampleCases:
		sentences = append(sentences,
			english.Sprintf("The data is small: with %d %s tested, the figures are rough.", q.Frauds, t.positives))
	}
	if q.Untrained > 0 && !q.set.unscored {
		sentences = append(sentences, english.Sprintf("%s %d of the %d tested %s: "+
			"a model needs more labelled history, or a shorter label delay.", t.untrained, q.Untrained, tested, t.cases))
	}
	return strings.Join(sentences, " ") + q.thresholdAdvice()
}

// thresholdAdvice names the highest threshold that catches a tenth of the positives, if the policy's flag nothing.
func (q *Quality) thresholdAdvice() (advice string) {
	t := q.set.terms
	for _, m := range q.Thresholds { // in ascending order
		switch marked := len(m.outcomes) > 0; {
		case marked && m.Flagged > 0:
			return ""
		case marked:
			return advice
		case m.Recall >= 0.1:
			advice = english.Sprintf(" No score reaches a threshold in use: lowering one to %v would flag %d %s and %d %s.",
				m.Probability, m.Caught, t.positives, m.Refused, t.negatives)
		}
	}
	return ""
}

func (q *Quality) policySentence() string {
	t, d, negatives := q.set.terms, q.declines, len(q.set.cases)-q.Frauds
	if d.Flagged == 0 {
		return english.Sprintf("%s none of the %d tested %s.", t.declined, len(q.set.cases), t.cases)
	}
	var saved, refused []string
	for _, m := range d.Money[:min(len(d.Money), shownCurrencies)] {
		saved, refused = append(saved, money(m.SavedCents, m.Currency)), append(refused, money(m.RefusedCents, m.Currency))
	}
	worth := func(amounts []string) string {
		if len(d.Money) > shownCurrencies {
			amounts = append(amounts, "other currencies")
		}
		if len(amounts) == 0 {
			return ""
		}
		return ", worth " + strings.Join(amounts, " + ")
	}
	return english.Sprintf("%s %d of %d %s (%s%s) and %d of %d %s (%s%s).", t.declined,
		d.Caught, q.Frauds, t.positives, percent(d.Recall), worth(saved),
		d.Refused, negatives, t.negatives, percent(d.RefusedShare), worth(refused))
}

// percent keeps a small share from rounding to zero.
func percent(v float64) string {
	if v > 0 && v < 0.01 {
		return fmt.Sprintf("%.2g%%", 100*v)
	}
	return fmt.Sprintf("%.1f%%", 100*v)
}

func money(cents int64, currency string) string {
	amount := dataset.MajorUnits(big.NewInt(cents), currency)
	digits, _, _ := strings.Cut(amount, ".")
	for i := len(digits) - 3; i > 0; i -= 3 {
		amount = amount[:i] + "," + amount[i:]
	}
	return strings.TrimSpace(amount + " " + currency)
}

// addTo appends the tables, charts and notes to a report.
func (q *Quality) addTo(r *Report) {
	rankings := Table{Header: []string{"Ranked by", "Average precision", "AUC", q.set.terms.group + " precision@100"}}
	precision := chart{Title: "Precision and recall", X: axis{"Recall", 1}, Y: axis{"Precision", 1}}
	roc := chart{Title: "ROC curve", X: axis{"False positive rate", 1}, Y: axis{"Recall", 1}}
	for _, m := range q.Rankings {
		rankings.add(m.Method, withInterval(m.AveragePrecision, m.AveragePrecisionInterval),
			withInterval(m.AUC, m.AUCInterval), withInterval(m.CardPrecision, m.CardPrecisionInterval))
		precision.Curves = append(precision.Curves, curve{m.Method, m.precisionRecall})
		roc.Curves = append(roc.Curves, curve{m.Method, m.roc})
	}
	detections := Table{Header: []string{"Flagged by", "Flagged", capital(q.set.terms.positives), "Precision", "Recall"}}
	for _, m := range q.Detections {
		precision := "-"
		if m.Flagged > 0 {
			precision = withInterval(m.Precision, m.PrecisionInterval)
		}
		detections.add(m.Method, english.Sprint(m.Flagged), english.Sprint(m.Caught), precision,
			withInterval(m.Recall, m.RecallInterval))
	}
	r.Tables = append(r.Tables, rankings, detections)
	if q.set.hasProbabilities() {
		r.Tables = append(r.Tables, q.thresholdTable(), q.calibrationTable())
	}
	r.Charts = append(r.Charts, precision, roc)
	r.Notes = append(r.Notes, q.notes()...)
}

func capital(noun string) string { return strings.ToUpper(noun[:1]) + noun[1:] }

func (q *Quality) thresholdTable() Table {
	t := q.set.terms
	table := Table{
		Title:  t.declining + " every probability from a threshold, without lists or rules",
		Header: []string{"Threshold", capital(t.positives) + " caught", capital(t.negatives) + " " + t.refused},
	}
	if q.set.priced {
		table.Header = append(table.Header, "Money caught", "Money refused")
	}
	for _, m := range q.Thresholds {
		name := fmt.Sprint(m.Probability)
		for _, o := range m.outcomes {
			name += " " + string(o)
		}
		cells := []string{name, english.Sprintf("%d (%s)", m.Caught, percent(m.Recall)),
			english.Sprintf("%d (%s)", m.Refused, percent(m.RefusedShare))}
		if !q.set.priced {
			table.add(cells...)
		}
		for _, sum := range m.Money[:min(len(m.Money), shownCurrencies)] {
			table.add(append(cells, money(sum.SavedCents, sum.Currency), money(sum.RefusedCents, sum.Currency))...)
			cells = make([]string, len(cells))
		}
	}
	return table
}

func (q *Quality) calibrationTable() Table {
	t, c := q.set.terms, q.Calibration
	table := Table{
		Title: fmt.Sprintf("Calibration: Brier score %.3g (%.3g-%.3g), against %.3g for a constant; lower is better",
			c.Brier, c.BrierInterval.Low, c.BrierInterval.High, c.ConstantBrier),
		Header: []string{"Probability", capital(t.cases), "Expected " + t.positives, "Observed " + t.positives},
	}
	for _, b := range c.Bands {
		table.add(fmt.Sprintf("%g to %g", b.From, b.To), english.Sprint(b.Cases), english.Sprintf("%.1f", b.Expected),
			english.Sprint(b.Observed))
	}
	return table
}

func (q *Quality) notes() []string {
	t := q.set.terms
	notes := []string{fmt.Sprintf("Ranges are 95%% intervals from resampling %s.", t.groups)}
	if n := len(q.declines.Money); n > shownCurrencies {
		notes = append(notes, fmt.Sprintf("Money is shown for the %d most frequent of %d currencies; -o json has all.",
			shownCurrencies, n))
	}
	if q.Unlabelled > 0 {
		notes = append(notes,
			english.Sprintf("Tested %s without a label, which count as %s: %d.", t.cases, t.negatives, q.Unlabelled))
	}
	if q.Degraded > 0 {
		notes = append(notes, english.Sprintf("Degraded decisions, for which a grain could not be read in time: %d. "+
			"They count in the figures; run again on a less busy machine.", q.Degraded))
	}
	return notes
}
