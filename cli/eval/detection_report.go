package eval

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"math/big"
	"strconv"
	"strings"
	"time"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/dataset"
)

const (
	// With fewer positive cases, intervals of average precision are wider than about 0.1 on each side.
	ampleCases = 100
	// shownCurrencies keeps the report short. The JSON has all currencies.
	shownCurrencies = 3
)

// groups is the plural of what the bootstrap draws.
func (s subject) groups() string {
	if s.account == "" {
		return s.noun
	}
	return s.account + " keys"
}

// verdict says whether Granary beat the baselines, what the policy did, and what limits these findings.
func (q *quality) verdict(s subject) string {
	text := q.Comparison.sentence("average precision", q.positiveAccounts, s.groups()+" with a positive") +
		english.Sprintf(" %s would have given the outcome %s to %s.", s.actor, s.strictest, q.declined(s))
	if q.positiveAccounts >= minGroups && q.Frauds < ampleCases {
		text += english.Sprintf(" The data is small: with %d positives tested, the figures are rough.", q.Frauds)
	}
	if q.Untrained > 0 && s.scored {
		text += english.Sprintf(" There was no trained model for %d of the %d tested %s: "+
			"a model needs more labelled history, or a shorter label delay.", q.Untrained, q.tested, s.noun)
	}
	return text + q.thresholdAdvice()
}

func (q *quality) declined(s subject) string {
	d := q.declines
	if d.Flagged == 0 {
		return english.Sprintf("none of the %d tested %s", q.tested, s.noun)
	}
	var saved, refused string
	separator := ", worth "
	for _, m := range d.shownMoney() {
		saved += separator + formatMoney(m.SavedCents, m.Currency)
		refused += separator + formatMoney(m.RefusedCents, m.Currency)
		separator = " + "
	}
	if len(d.Money) > shownCurrencies {
		saved, refused = saved+" + other currencies", refused+" + other currencies"
	}
	return english.Sprintf("%d of %d positives (%s%s) and %d of %d negatives (%s%s)",
		d.Caught, q.Frauds, percent(d.Recall), saved, d.Refused, q.tested-q.Frauds, percent(d.RefusedShare), refused)
}

// thresholdAdvice names the highest threshold that catches a tenth of the positives, if the policy's flag nothing.
func (q *quality) thresholdAdvice() (advice string) {
	for _, t := range q.Thresholds {
		switch marked := len(t.outcomes) > 0; {
		case marked && t.Flagged > 0:
			return ""
		case marked:
			return advice
		case t.Recall >= 0.1:
			advice = english.Sprintf(" No score reaches a threshold in use: lowering one to %v would flag %d positives and "+
				"%d negatives.", t.Probability, t.Caught, t.Refused)
		}
	}
	return ""
}

func (e effect) shownMoney() []money { return e.Money[:min(len(e.Money), shownCurrencies)] }

func (e effect) caughtCell() string { return english.Sprintf("%d (%s)", e.Caught, percent(e.Recall)) }
func (e effect) refusedCell() string {
	return english.Sprintf("%d (%s)", e.Refused, percent(e.RefusedShare))
}

func formatMoney(cents int64, currency string) string {
	amount := dataset.MajorUnits(big.NewInt(cents), currency)
	digits, _, _ := strings.Cut(amount, ".")
	for i := len(digits) - 3; i > 0; i -= 3 {
		amount = amount[:i] + "," + amount[i:]
	}
	return strings.TrimSpace(amount + " " + currency)
}

func (d *detection) report() *report {
	s, delay := d.subject, d.delayFlag
	if d.FraudsOnly {
		delay += ", positives only"
	}
	r := d.newReport(s.title, english.Sprintf("%s, %d labels (delay %s)", s.noun, d.Labels, delay),
		english.Sprintf("%s, %d of them positive", s.noun, d.Frauds))
	if !d.ExcludeKnownFrom.IsZero() {
		r.fact("excluded", "%d %s of %s with a known positive since %s", d.Excluded, s.noun, s.groups(),
			d.ExcludeKnownFrom.UTC().Format(time.DateOnly))
	}
	r.Notes = append(r.Notes, s.notes...)
	if s.hasTwoLineRule() {
		r.note("The two-line rule flags amounts above 3 times the %s's mean, and %s keys whose latest label is positive.",
			cmp.Or(s.account, "event"), s.merchant)
	}
	r.noteCount(d.skipped,
		`Events that are not tested because they have no label: %d. With "otherwise: false", they count as negatives.`)
	r.noteCount(d.Unlabelled, "%d of the tested %s have no label, and count as negatives.", s.noun)
	r.noteCount(d.Degraded, "Degraded decisions, for which a grain could not be read in time: %d. "+
		"They count in the figures; run again on a less busy machine.")
	r.note("Ranges are 95%% intervals from resampling %s.", s.groups())

	d.addLoops(r)
	r.compare(d.Comparison.methods, []string{"Average precision", "AUC", "Key precision@100"},
		chart{Title: "Precision and recall", X: axis{"Recall", 1}, Y: axis{"Precision", 1}},
		chart{Title: "ROC curve", X: axis{"False positive rate", 1}, Y: axis{"Recall", 1}})
	t := r.table("", "Flagged by", "Flagged", "Positives", "Precision", "Recall")
	for _, e := range d.Detections {
		precision := "-"
		if e.Flagged > 0 {
			precision = cell(e.Precision, e.PrecisionInterval)
		}
		t.add(e.Method, cli.Count(e.Flagged), cli.Count(e.Caught), precision, cell(e.Recall, e.RecallInterval))
	}
	if len(d.Thresholds) > 0 {
		d.addThresholds(r)
		d.Calibration.addTo(r)
	}
	if n := len(d.declines.Money); n > shownCurrencies {
		r.note("Money is shown for the %d most frequent of %d currencies; -o json has all.", shownCurrencies, n)
	}
	return r
}

// addLoops sets the two loops side by side. They are the same if no decision had a consequence.
func (d *detection) addLoops(r *report) {
	closed := d.ClosedLoop
	if closed == nil || closed.Stopped+closed.HeldOut == 0 {
		return
	}
	t := r.table("The outcome "+d.subject.strictest+", without and with its effect on the labels",
		"Loop", "Average precision", "Positives caught", "Negatives flagged")
	add := func(name string, q *quality) {
		t.add(name, cell(q.Rankings[0].main.figure()), q.declines.caughtCell(), q.declines.refusedCell())
	}
	add("open", &d.quality)
	add("closed", &closed.quality)
	r.note("In the closed loop, %d tested %s were stopped and got no label, and %d were held out. The other tables, the "+
		"curves and the baselines are of the open loop, which gets every label.",
		closed.Stopped, d.subject.noun, closed.HeldOut)
}

func (d *detection) addThresholds(r *report) {
	t := r.table("Flagging every probability from a threshold, without lists or rules",
		"Threshold", "Positives caught", "Negatives flagged")
	if d.subject.priced {
		t.Header = append(t.Header, "Money caught", "Money refused")
	}
	for _, m := range d.Thresholds {
		name := strings.Join(append([]string{fmt.Sprint(m.Probability)}, m.outcomes...), " ")
		cells := []string{name, m.caughtCell(), m.refusedCell()}
		if !d.subject.priced {
			t.add(cells...)
		}
		for _, sum := range m.shownMoney() {
			t.add(append(cells, formatMoney(sum.SavedCents, sum.Currency), formatMoney(sum.RefusedCents, sum.Currency))...)
			cells = make([]string, len(cells))
		}
	}
}

func (c calibration) addTo(r *report) {
	t := r.table(fmt.Sprintf("Calibration: Brier score %.3g (%.3g-%.3g), against %.3g for a constant; lower is better",
		c.Brier, c.BrierInterval.Low, c.BrierInterval.High, c.ConstantBrier),
		"Probability", "Events", "Expected positives", "Observed positives")
	for _, b := range c.Bands {
		t.add(fmt.Sprintf("%g to %g", b.From, b.To), cli.Count(b.Cases), english.Sprintf("%.1f", b.Expected),
			cli.Count(b.Observed))
	}
}

// writeScores writes a CSV row for each tested case, in time order.
func (d *detection) writeScores(w io.Writer) error {
	out, s := bufio.NewWriter(w), d.subject
	text := func(s string) string { return cli.QuoteCSV(cli.SpreadsheetSafe(s)) }
	header := []string{"line", "id", "time", cmp.Or(s.account, "event")}
	if s.merchant != "" {
		header = append(header, s.merchant)
	}
	if s.priced {
		header = append(header, "amount", "currency")
	}
	header = append(header, "label", "probability", "outcome", "rule", "model_version", "degraded")
	fmt.Fprintln(out, strings.Join(column(header, text), ",")) // Flush reports any error
	for _, c := range d.cases {
		var line, account, label string
		if c.Line > 0 {
			line = strconv.Itoa(c.Line)
		}
		if !strings.HasPrefix(c.Account, ungrouped) {
			account = text(c.Account)
		}
		if c.Labelled {
			label = strconv.Itoa(indicator(c.Fraud))
		}
		row := []string{line, text(c.ID), c.Time.UTC().Format(time.RFC3339Nano), account}
		if s.merchant != "" {
			row = append(row, text(c.Merchant))
		}
		if s.priced {
			row = append(row, dataset.MajorUnits(big.NewInt(c.Cents), c.Currency), text(c.Currency))
		}
		row = append(row, label, strconv.FormatFloat(c.probability, 'f', -1, 64), text(c.outcome), text(c.rule),
			strconv.FormatUint(c.model, 10), strconv.FormatBool(c.degraded))
		fmt.Fprintln(out, strings.Join(row, ","))
	}
	return out.Flush()
}
