package lives

import (
	"cmp"
	"fmt"
	"iter"
	"math"
	"slices"
	"time"
)

const (
	// Costs follows [App.File]. Its numbers are whole, so sums are exact.
	Costs                            = "    costs: {fee: 15, margin: 200%, review: 7}\n"
	chargebackFee, margin, reviewFee = 15, 2, 7

	day, month = 24 * time.Hour, 30 * 24 * time.Hour
	// With minDelays frauds, a backtest may estimate young labels.
	minDelays = 10
)

// Gain is what a backtest with Costs reports.
type Gain struct {
	// Changes counts the payments that the edit decides differently. The truth of the Young and Stopped ones is unknown.
	Changes, Young, Stopped int
	// Known is the gain on the other changes. Worst and Best add the unknown ones.
	Known, Worst, Best float64
	Monthly            bool
	// Doubts has the start of each doubt that counts changes or days.
	Doubts []string

	// judged counts the stopped changes with a label.
	judged int
	// whole is the time from the first payment to the last, and active leaves out the gaps.
	whole, active time.Duration
}

// truth is what became of a payment's money.
type truth int

const (
	genuine truth = iota
	fraudulent
	failed
	unknownAsYoung
	unknownAsStopped
)

// Gains yields the reports that the manual allows for an edit, given both versions' outcomes by id. It yields nil if
// the report may have estimates, which the model does not compute.
func (m *Model) Gains(a *App, active, tested map[string]string) iter.Seq[*Gain] {
	return either(func(c *choices) *Gain {
		end, truths, frauds := m.endOfData(c), map[*Record]truth{}, 0
		var mature []*Record
		for _, p := range m.Stored("pay") {
			isMature := p.At+maturity <= end
			truths[p] = m.truth(a, p, isMature, c)
			if isMature {
				mature = append(mature, p)
			}
			if isMature && truths[p] == fraudulent {
				frauds++
			}
		}
		all, part := a.price(m.Stored("pay"), truths, active, tested), a.price(mature, truths, active, tested)
		switch {
		case all.Young > 0 && frauds >= minDelays:
			return nil
		case all.Young > 0 && part.standsFor(all, c):
			return part.withDoubts(a, all)
		}
		return all.withDoubts(a, all)
	})
}

// endOfData returns the time by which payments mature: that of the latest one, or of later news.
func (m *Model) endOfData(c *choices) time.Duration {
	end := time.Duration(math.MinInt64)
	for _, p := range m.Stored("pay") {
		end = max(end, p.At)
	}
	for _, r := range m.Records {
		if r.Pay != "" && r.At > end && c.choose("a label is the end of the data", r.Arrived) {
			return r.At
		}
	}
	return end
}

func (m *Model) truth(a *App, p *Record, isMature bool, c *choices) truth {
	v := m.verdict(a.label("fraud"), p, func(*Record) bool { return true })
	falseInFile := func(n *Record) bool { return n.FromColumn && !n.Fraud && n.Retracted == 0 }
	importedYoung := p.sent-p.At < maturity && slices.ContainsFunc(m.news[p.ID], falseInFile)
	switch {
	case p.stopped() && !v.known:
		return unknownAsStopped
	case v.void && !p.stopped():
		return failed
	case v.value:
		return fraudulent
	case isMature:
		return genuine
	case !v.known, importedYoung && (v.fromColumn || c.choose("a repeated value changes no label", p.Arrived)):
		return unknownAsYoung
	}
	return genuine
}

// cost follows the table in the guide. A decline that is no stop costs a review.
func (a *App) cost(p *Record, outcome string, t truth) float64 {
	switch declined := outcome == "decline"; {
	case declined && !a.Stops:
		return reviewFee
	case declined && t == genuine:
		return float64(margin * p.Cents)
	case !declined && t == fraudulent:
		return float64(p.Cents + chargebackFee)
	}
	return 0
}

func (a *App) price(payments []*Record, truths map[*Record]truth, active, tested map[string]string) *Gain {
	g, scale := &Gain{}, 1.0
	g.whole, g.active = span(payments)
	g.Monthly = g.active >= 20*time.Hour
	if g.Monthly {
		scale = float64(month) / float64(g.active)
	}
	for _, p := range payments {
		if active[p.ID] == tested[p.ID] {
			continue
		}
		g.Changes++
		saving := func(t truth) float64 { return scale * (a.cost(p, active[p.ID], t) - a.cost(p, tested[p.ID], t)) }
		cases := []float64{saving(genuine), saving(fraudulent)}
		switch t := truths[p]; t {
		case unknownAsYoung:
			g.Young++
		case unknownAsStopped:
			g.Stopped++
		default:
			cases = []float64{saving(t)}
			g.Known += saving(t)
			if p.stopped() {
				g.judged++
			}
		}
		g.Worst += slices.Min(cases)
		g.Best += slices.Max(cases)
	}
	return g
}

// span returns the time from the first payment to the last, and that time without the long gaps.
func span(payments []*Record) (whole, active time.Duration) {
	payments = slices.SortedFunc(slices.Values(payments), func(a, b *Record) int { return cmp.Compare(a.At, b.At) })
	var gaps []time.Duration
	for i := 1; i < len(payments); i++ {
		gap := payments[i].At - payments[i-1].At
		whole += gap
		leadsToStrays := 50*min(i, len(payments)-i) <= len(payments)
		if gap > 7*day || gap > 12*time.Hour && leadsToStrays {
			gaps = append(gaps, gap)
		}
	}
	active = whole
	for _, gap := range slices.Backward(slices.Sorted(slices.Values(gaps))) {
		if gap > 10*active/time.Duration(len(payments)) {
			active -= gap
		}
	}
	return whole, active
}

// standsFor reports whether the gain on the mature payments replaces that on all.
func (g *Gain) standsFor(all *Gain, c *choices) bool {
	share := float64(g.active) / float64(all.active)
	if !g.Monthly || share < 0.25 || float64(g.Changes) < share*float64(all.Changes)/2 {
		return false
	}
	return all.Worst < g.Known && g.Known < all.Best || c.choose("the allowance for chance covers the difference", 0)
}

// withDoubts takes the gain on all payments.
func (g *Gain) withDoubts(a *App, all *Gain) *Gain {
	note := func(n int, text string) {
		if n > 0 {
			g.Doubts = append(g.Doubts, fmt.Sprintf("%d of the %d changed events: %s", n, g.Changes, text))
		}
	}
	note(g.Young, "too young")
	note(g.Stopped, "stopped at the time, so the truth is unknown")
	if a.FraudUnlessFailed {
		note(g.judged, "stopped at the time, and priced by a later label")
	}
	days := func(d time.Duration) int { return int((d + day - 1) / day) }
	switch own := days(g.active); {
	case g == all:
	case own == days(all.active):
		g.Doubts = append(g.Doubts, fmt.Sprintf("only the mature events count, %d days", own))
	default:
		g.Doubts = append(g.Doubts, fmt.Sprintf("only the mature events count, %d of the %d days", own, days(all.active)))
	}
	if g.Monthly && g.whole > g.active {
		g.Doubts = append(g.Doubts, fmt.Sprintf("long gaps between events do not count towards a month: %d of %d days",
			days(g.whole-g.active), days(g.whole)))
	}
	return g
}
