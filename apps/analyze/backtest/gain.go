package backtest

import (
	"math"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// z95 is the half width of a 95% interval in standard deviations.
const z95 = 1.96

// changes counts the events that an edit treats differently.
type changes struct {
	events, estimated float64
	// The truth of these is unknown.
	young, stopped, unlabelled float64
	// judged ones were stopped and got a label, and unreviewed ones have a review that has not taken place.
	judged, unreviewed float64
	// rejected ones are frauds by a verdict, which no chargeback can confirm.
	rejected float64
}

func (c *changes) add(s stake, known bool, events float64) {
	c.events += events
	switch truth := s.Cohort.Truth; {
	case known && (truth == young || truth == censored):
		c.estimated += events
	case known && s.Stopped:
		c.judged += events
	case known:
	case truth == young:
		c.young += events
	case truth == censored:
		c.stopped += events
	default:
		c.unlabelled += events
	}
	if s.Cohort.Fate == undecided && s.Cohort.Truth != void && (s.From == reviewed || s.To == reviewed) {
		c.unreviewed += events
	}
	if s.Cohort.Fate == rejected && s.Cohort.Truth == positive {
		c.rejected += events
	}
}

func (c *changes) unknown() float64 { return c.young + c.stopped + c.unlabelled }

// gain sums up what the edit saves in one currency. [estimator] describes its interval.
type gain struct {
	changes
	expected, variance, swings float64
	// rateErrors and missError are what one standard error adds, of a stratum's rate and of the miss rate.
	rateErrors map[stratum]float64
	missError  float64
	// low and high are for the unknown events.
	low, high float64
}

// add adds some events, and reports whether their effect is known or estimated.
func (g *gain) add(p *pricing, s stake, sum total) (known bool) {
	saving := p.saving(s, p.misses.rate())
	o, known := p.oddsOf(s.Cohort)
	known = known || saving.swing() == charge{} // as for a released review, the label changes nothing
	g.changes.add(s, known, sum.Events)
	if !known {
		low, high := saving.bounds(sum)
		g.low += low
		g.high += high
		return false
	}
	expected := saving.expected(sum, o)
	g.expected += expected
	g.variance += saving.variance(sum, o)
	if s.Cohort.Truth != void {
		g.swings += saving.swing().squares(sum)
	}
	g.rateErrors[s.Cohort.Stratum] += saving.deviation(sum, o)
	g.missError += p.saving(s, p.misses.rate()+p.misses.deviation()).expected(sum, o) - expected
	return true
}

// report allows for one more event with the other label, because a small sample may lack the rare one.
func (g *gain) report(currency string, scale float64) *appv1.BacktestGain {
	variance := g.variance + g.swings/max(1, g.events-g.unknown()) + g.missError*g.missError
	for _, deviation := range g.rateErrors {
		variance += deviation * deviation
	}
	margin := float64(float32(z95 * math.Sqrt(max(0, variance)))) // the last digits depend on the order of the events
	out := &appv1.BacktestGain{Currency: currency, Gain: math.NaN(),
		Low: scale * (g.expected - margin + g.low), High: scale * (g.expected + margin + g.high),
		Events: uint64(g.events), Estimated: uint64(g.estimated), Unknown: uint64(g.unknown())}
	if out.Unknown == 0 {
		out.Gain = scale * g.expected
	}
	return out
}

// unpricedGain stands for changed events whose cost has no bounds.
func unpricedGain(currency string, events uint64) *appv1.BacktestGain {
	return &appv1.BacktestGain{Currency: currency, Gain: math.NaN(), Low: math.NaN(), High: math.NaN(), Events: events,
		Unknown: events}
}

func isUnpriced(g *appv1.BacktestGain) bool { return math.IsNaN(g.Low) }
