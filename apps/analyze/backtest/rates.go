package backtest

import (
	"maps"
	"math"
	"slices"
)

const (
	// Mature events weigh at most as much as maxPast true labels, because rates drift.
	maxPast = 50
	// minShift is the log-likelihood ratio from which a change of the rate is not taken for chance.
	minShift = 7
)

// sample counts true labels. A young event adds only the share of them that it would have by now to the exposure.
type sample struct{ positives, exposure float64 }

func (s sample) plus(weight float64, other sample) sample {
	return sample{s.positives + weight*other.positives, s.exposure + weight*other.exposure}
}

// rate counts that of a wider group as one more event.
func (s sample) rate(prior float64) float64 { return min(1, (s.positives+prior)/(s.exposure+1)) }

// deviation is that of the rate under Jeffreys' prior, so it is not 0 for a sample without true labels.
func (s sample) deviation() float64 {
	p := (min(s.positives, s.exposure) + 0.5) / (s.exposure + 1)
	return math.Sqrt(p * (1 - p) / (s.exposure + 2))
}

// logLikelihood is that of a Poisson count, without the terms that cancel in a ratio.
func (s sample) logLikelihood() float64 {
	if s.positives <= 0 || s.exposure <= 0 {
		return 0
	}
	return s.positives * math.Log(s.positives/s.exposure)
}

// rates is what a group of events shows of its rate of true labels.
type rates struct {
	mature sample
	// recent has a sample for each period.
	recent map[int64]sample
	voids  float64
	// waiting has the young events without a label.
	waiting []waiting
	fitted  *shift
}

type waiting struct {
	period           int64
	events, reported float64
}

func (r *rates) add(period int64, s sample) {
	switch {
	case period == maturePeriod:
		r.mature = r.mature.plus(1, s)
	case r.recent == nil:
		r.recent = map[int64]sample{period: s}
	default:
		r.recent[period] = r.recent[period].plus(1, s)
	}
}

// shift divides a group's events at the period in which their rate changed. Without a change, all are after it.
type shift struct {
	period        int64
	before, after sample
}

// fit finds the likeliest change, so that earlier events do not hide a new attack. It follows the last add.
func (r *rates) fit() *shift {
	if r.fitted != nil {
		return r.fitted
	}
	before := sample{}.plus(maxPast/max(maxPast, r.mature.positives), r.mature)
	all, ordered := before, slices.Sorted(maps.Keys(r.recent))
	for _, period := range ordered {
		all = all.plus(1, r.recent[period])
	}
	r.fitted = &shift{period: maturePeriod, after: all}
	best := all.logLikelihood() + minShift
	for _, period := range ordered {
		after := all.plus(-1, before)
		if likelihood := before.logLikelihood() + after.logLikelihood(); likelihood > best {
			best, r.fitted = likelihood, &shift{period, before, after}
		}
		before = before.plus(1, r.recent[period])
	}
	return r.fitted
}

// unreported returns the share of the waiting events that are true, and its standard error. That has three parts: the
// errors of the rate and of a distribution of some delays, and the chance that a lower rate only reflects later labels.
func (r *rates) unreported(prior, delays float64) (share, deviation float64) {
	fitted := r.fit()
	var events, positives, byRate, byDelay, byShortfall float64
	for _, w := range r.waiting {
		s := fitted.after
		if w.period < fitted.period {
			s = fitted.before
		}
		rate := s.rate(prior)
		expected := w.positives(rate, w.reported)
		events += w.events
		positives += expected
		byRate += w.positives(rate+s.deviation(), w.reported) - expected
		byDelay += w.positives(rate, max(0, w.reported-shareDeviation(w.reported, delays))) - expected
		byShortfall += w.positives(max(rate, r.mature.rate(rate)), w.reported) - expected
	}
	return positives / events, math.Sqrt(byRate*byRate+byDelay*byDelay+byShortfall*byShortfall) / events
}

// positives applies Bayes' rule.
func (w waiting) positives(rate, reported float64) float64 {
	rate = min(rate, 0.999)
	return w.events * rate * (1 - reported) / (1 - rate*reported)
}

// shareDeviation is Agresti and Coull's standard error of a share of n.
func shareDeviation(share, n float64) float64 {
	p := (share*n + 2) / (n + 4)
	return math.Sqrt(p * (1 - p) / (n + 4))
}
