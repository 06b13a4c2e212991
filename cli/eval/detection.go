package eval

import (
	"cmp"
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/internal/duration"
)

const day = 24 * time.Hour

// detection evaluates decisions on labelled events. Its exported fields are the JSON output.
type detection struct {
	summary
	// FraudsOnly withholds the negative labels.
	FraudsOnly bool `json:"fraudsOnly"`
	// ExcludeKnownFrom, if set, leaves an account untested from the first UTC day after a label revealed a fraud that
	// took place at or after this time. Excluded counts those rows.
	ExcludeKnownFrom  time.Time `json:"excludeKnownFrom,omitzero"`
	Excluded          int       `json:"excluded"`
	LabelDelaySeconds float64   `json:"labelDelaySeconds"`
	// Labels is the number of labels sent.
	Labels int `json:"labels"`
	// quality is that of the open loop, in which every case takes place and gets its label.
	quality
	// ClosedLoop is nil if it was not run.
	ClosedLoop *closedLoop `json:"closedLoop,omitempty"`

	runner                *runner
	delayFlag, labelsFlag string
	delay                 time.Duration
	scoresFile            output

	subject subject
	data    source[dataset.Transaction]
	cases   []testCase
	// skipped counts the rows of the test period that [subject.onlyLabelled] leaves out.
	skipped int
}

// closedLoop measures a second run, which obeys its decisions in the test period: a stopped case gets no label.
type closedLoop struct {
	// Stopped counts the tested cases that did not take place, and HeldOut those that a holdout let through.
	Stopped int `json:"stopped"`
	HeldOut int `json:"heldOut"`
	quality
}

// detector is what a detection measures.
type detector interface {
	describe() subject
	// decide replays the data, and decides on the cases. closed is nil without a closed loop.
	decide(context.Context, *detection) (open, closed *loop, err error)
}

// subject describes a detector and its events.
type subject struct {
	// title heads the report, actor starts a sentence, and noun is the plural of an event.
	title, actor, noun string
	// account and merchant name those keys. Each is empty if the events have none.
	account, merchant string
	// priced says that the events have amounts, and scored that a model gives them a probability.
	priced, scored bool
	// onlyLabelled leaves a row without a label untested, instead of counting it as negative.
	onlyLabelled bool
	// strictest is the outcome that the verdict reports.
	strictest string
	notes     []string
}

// testCase is a tested row. Cases of one Account are resampled together, and card precision counts them once.
type testCase struct {
	dataset.Transaction
	row int
	// suspicious and daily are the scores of two baselines.
	suspicious bool
	daily      int

	probability   float64
	outcome, rule string
	// model is 0 before the first training.
	model    uint64
	degraded bool
}

// loop has the decisions of one replay.
type loop struct {
	cases []testCase
	// models has the main model first.
	models []ranker
	// flaggers are the parts of the policy whose effects are reported.
	flaggers []flagger
	// marks has the outcomes that the policy gives from some probabilities on.
	marks            map[float64][]string
	stopped, heldOut int
}

// ranker is a method that gives each case a score.
type ranker struct {
	method string
	score  func(i int) float64
}

// flagger is a method that flags some cases.
type flagger struct {
	method string
	flags  func(i int) bool
}

func (d *detection) addFlags(cmd *cobra.Command, row, accounts string) {
	f := cmd.Flags()
	f.StringVar(&d.delayFlag, "label-delay", "7d", "`duration` from each "+row+" to its label")
	f.StringVar(&d.labelsFlag, "labels", "all", "which labels are sent; `mode` is all or frauds")
	f.Func("exclude-known-from", "do not test "+accounts+" already known to have had a fraud since this `time`",
		setMoment(&d.ExcludeKnownFrom))
	d.scoresFile.flag = "--scores"
	f.StringVar(&d.scoresFile.path, "scores", "", "also write each tested "+row+" and its decision to this CSV `file`")
}

func (d *detection) parseFlags(cmd *cobra.Command) error {
	delay, err := duration.Parse(d.delayFlag)
	switch {
	case err != nil || delay <= 0:
		return usage(cmd, "--label-delay must be a positive duration such as 7d or 12h")
	case d.labelsFlag != "all" && d.labelsFlag != "frauds":
		return usage(cmd, "--labels must be all or frauds")
	case d.scoresFile.path == "-":
		return usage(cmd, "--scores needs a file, because standard output has the report")
	}
	d.delay, d.LabelDelaySeconds, d.FraudsOnly = delay, delay.Seconds(), d.labelsFlag == "frauds"
	return nil
}

// run evaluates a detector on the data, and writes all outputs.
func (d *detection) run(ctx context.Context, target detector) error {
	err := d.runner.present(ctx, func(ctx context.Context) (result, error) { return d, d.evaluate(ctx, target) })
	if err != nil {
		return err
	}
	return saveOutput(d.runner.app, d.scoresFile, d.writeScores)
}

func (d *detection) evaluate(ctx context.Context, target detector) error {
	d.subject = target.describe()
	if err := d.selectCases(ctx); err != nil {
		return err
	}
	open, closed, err := target.decide(ctx, d)
	if err != nil {
		return err
	}
	d.runner.progress.set("measuring", 0, 0)
	d.cases, d.Tested, d.quality = open.cases, len(open.cases), open.measure(d.subject)
	d.Verdict = d.verdict(d.subject)
	if closed != nil { // which is what a live service gets
		d.ClosedLoop = &closedLoop{closed.stopped, closed.heldOut, closed.measure(d.subject)}
		d.Verdict = d.ClosedLoop.verdict(d.subject)
		if closed.stopped > 0 {
			d.Verdict += " These figures are of the closed loop, in which stopped " + d.subject.noun + " get no label."
		}
	}
	return nil
}

// each visits the rows up to the end of the test period.
func (d *detection) each(ctx context.Context, visit func(row int, t dataset.Transaction) error) error {
	row := 0
	for t, err := range d.data.rows {
		if err := cmp.Or(err, ctx.Err()); err != nil || d.over(t.Time) {
			return err
		}
		if err := visit(row, t); err != nil {
			return err
		}
		row++
	}
	return nil
}

// lastFifth returns the default start of the test period.
func (d *detection) lastFifth(ctx context.Context) (time.Time, error) {
	var times []int64
	err := d.each(ctx, func(_ int, t dataset.Transaction) error {
		times = append(times, t.Time.UnixMicro())
		return nil
	})
	if len(times) == 0 {
		return d.Until, err
	}
	return time.UnixMicro(times[len(times)*4/5]).UTC(), err
}

func (d *detection) selectCases(ctx context.Context) (err error) {
	d.Data, d.period = d.data.name, d.runner.period
	if d.From.IsZero() {
		d.From, err = d.lastFifth(ctx)
	}
	if err != nil {
		return err
	}
	rule, daily, revealed := newTwoLineRule(d.delay), dailyCounts{}, map[string]time.Time{}
	err = d.each(ctx, func(row int, t dataset.Transaction) error {
		d.Replayed++
		if t.Cents < 0 {
			return nil
		}
		c := testCase{Transaction: t, row: row, suspicious: rule.next(t), daily: daily.next(t)}
		since, known := revealed[t.Account]
		switch {
		case t.Time.Before(d.From), t.Void:
		case d.subject.onlyLabelled && !t.Labelled:
			d.skipped++
		case known && since.Before(t.Time.Truncate(day)):
			d.Excluded++
		default:
			d.cases = append(d.cases, c)
		}
		if t.Fraud && !known && !d.ExcludeKnownFrom.IsZero() && !t.Time.Before(d.ExcludeKnownFrom) {
			revealed[t.Account] = t.Time.Add(d.delay)
		}
		return nil
	})
	return cmp.Or(err, d.checkClasses(d.cases))
}

// checkClasses fails unless there are both positive and negative cases.
func (d *detection) checkClasses(cases []testCase) error {
	positives := 0
	for _, c := range cases {
		positives += indicator(c.Fraud)
	}
	if positives == 0 || positives == len(cases) {
		return cli.Fail("use more data, or change --test-from or --test-until", "eval: the test period (%s) has %d "+
			"positives and %d negatives, but needs both", d.describe(), positives, len(cases)-positives)
	}
	return nil
}

// labelQueue holds the rows whose labels are not yet known, oldest first.
type labelQueue []dataset.Transaction

// until removes and returns the rows up to a time.
func (q *labelQueue) until(t time.Time) []dataset.Transaction {
	n := 0
	for n < len(*q) && !(*q)[n].Time.After(t) {
		n++
	}
	due := (*q)[:n]
	*q = (*q)[n:]
	return due
}

// twoLineRule is a baseline. It flags an amount above three times the account's mean, or a merchant whose latest label
// is positive.
type twoLineRule struct {
	delay       time.Duration
	pending     labelQueue
	spent       map[[2]string]spending // by account and currency
	compromised map[string]bool
}

type spending struct{ count, cents float64 }

func newTwoLineRule(delay time.Duration) *twoLineRule {
	return &twoLineRule{delay: delay, spent: map[[2]string]spending{}, compromised: map[string]bool{}}
}

// next decides on a row, then learns from it.
func (r *twoLineRule) next(t dataset.Transaction) bool {
	for _, old := range r.pending.until(t.Time.Add(-r.delay)) {
		r.compromised[old.Merchant] = old.Fraud
	}
	r.pending = append(r.pending, t)
	key, cents := [2]string{t.Account, t.Currency}, float64(t.Cents)
	s := r.spent[key]
	r.spent[key] = spending{s.count + 1, s.cents + cents}
	return cents*s.count > 3*s.cents || t.Merchant != "" && r.compromised[t.Merchant]
}

// dailyCounts is a baseline. It holds the times of each account's rows in the last 24 hours.
type dailyCounts map[string][]time.Time

// next adds a row and returns its account's count.
func (d dailyCounts) next(t dataset.Transaction) int {
	times := append(d[t.Account], t.Time)
	for t.Time.Sub(times[0]) >= day {
		times = times[1:]
	}
	d[t.Account] = times
	return len(times)
}
