package backtest

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/granary-dev/granary/internal/duration"
	"github.com/granary-dev/granary/internal/monetary"
)

func (r *reporter) doubt(format string, args ...any) {
	r.report.Doubts = append(r.report.Doubts, fmt.Sprintf(format, args...))
}

// addDoubts says what the summary assumes or leaves out. It takes the summary's pricing, and that of the whole range.
func (r *reporter) addDoubts(p, all *pricing) {
	out := r.report
	if len(out.Gains) > 1 || p.isTooEarly() {
		for _, g := range out.Gains[:min(len(out.Gains), maxSummaryCurrencies)] {
			if !isUnpriced(g) {
				r.doubt("the edit %s%s", effectOf(out, g), intervalOf(out, g))
			}
		}
	}
	if slices.ContainsFunc(p.gains, isUnpriced) {
		r.doubt("fee and review are in %s, the most frequent currency; to price the others, let decide.%s.amount name a "+
			"derived value in one currency, such as eur_cents", cmp.Or(p.money[0].Currency, "(no currency)"), out.Event)
	}
	if n := r.changesWithoutAmount(); n > 0 {
		r.doubt("%s of the changed events have no price, because %s is missing, negative or too large",
			countText(float64(n)), out.AmountField)
	}
	r.doubtLabels(p)
	r.doubtTime(p, all)
	r.doubtReviews(p)
	out.Doubts = append(out.Doubts, p.hindsightWarning()...)
}

// hindsightWarning returns at most one.
func (v *evidence) hindsightWarning() []string {
	if v.Hindsight == 0 {
		return nil
	}
	return []string{countText(float64(v.Hindsight)) + " of the events match today's rows of a named list; a row " +
		"that was added because of a fraud catches that fraud in hindsight"}
}

func countText(n float64) string { return monetary.Format(n, 0) }

func (r *reporter) doubtLabels(p *pricing) {
	out, c := r.report, p.changes
	note := func(n float64, text string) {
		if n > 0 {
			r.doubt("%s of the %s changed events: %s", countText(n), countText(c.events), text)
		}
	}
	note(c.young, "too young to tell whether a label will come")
	if p.awaitsLabels || p.curvesAwait || !p.phase.Young {
		out.Doubts = append(out.Doubts, p.obstacles(out.Label)...)
	}
	out.Doubts = append(out.Doubts, p.lateWarning(out.Label)...)
	note(c.stopped, "stopped at the time, so the truth is unknown; a holdout would show it")
	note(c.unlabelled, "without a label, so the truth is unknown")
	note(c.estimated, "the truth is estimated from similar events")
	note(c.rejected, "fraud by a reviewer's verdict; the interval assumes that no genuine payment was rejected")
	if r.query.Event.Labels[r.out.Label].Unless != "" {
		note(c.judged, "stopped at the time, and priced by a later label as if the payment would not have failed")
	}
}

func (r *reporter) doubtTime(p, all *pricing) {
	days := func(micros int64) string {
		return countText(math.Ceil(float64(micros) / float64(duration.Day.Microseconds())))
	}
	counted := days(p.active) + " days"
	if days(p.active) != days(all.active) {
		counted = fmt.Sprintf("%s of the %s days", days(p.active), days(all.active))
	}
	switch {
	case !p.phase.Young && !p.phase.Untrained:
		r.doubt("only the mature events since the first training count, %s", counted)
	case !p.phase.Young:
		r.doubt("only the mature events count, %s", counted)
	case p.active != all.active:
		r.doubt("only the time since the first training counts, %s", counted)
	}
	if p.whole > p.active && p.isMonthly() {
		r.doubt("long gaps between events do not count towards a month: %s of %s days", days(p.whole-p.active), days(p.whole))
	}
}

func (r *reporter) doubtReviews(p *pricing) {
	counts := fmt.Sprintf("reviews have missed %s of %s frauds", countText(p.misses.missed), countText(p.misses.frauds))
	switch {
	case p.changes.unreviewed == 0 || p.isTooEarly():
	case p.misses.measured:
		r.doubt("%s, and are assumed to go on like that", counts)
	case p.misses.frauds > 0:
		r.doubt("%s so far; the interval allows for a further %.0f%%", counts, 100*unmeasuredMisses)
	default:
		r.doubt("reviews are assumed to be right; the interval allows for them missing %.0f%% of the frauds",
			100*unmeasuredMisses)
	}
}
