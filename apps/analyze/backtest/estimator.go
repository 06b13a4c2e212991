package backtest

import "math"

const (
	// Young events with less than minReported of their true labels say nothing about a rate: one early label would count
	// too much.
	minReported = 0.05
	// minHeldOut mature events must stand for the stopped ones of their stratum.
	minHeldOut = 5
	// Labels are missing if they fall short by a share of minShortfall, and by zShortfall standard errors.
	minShortfall, zShortfall = 0.25, 2.5
)

// estimator predicts the labels of young events, and of stopped ones for which a holdout stands.
//
// The model is a mixture cure model. An event of a stratum is true with probability p, independently of the others. A
// true label arrives after a delay with the distribution F, which depends only on whether the event was reviewed, and
// not on its time. By Bayes' rule, an event of age a that has no true label yet gets one with probability
//
//	p(1-F(a)) / (1-pF(a)).
//
// F is the empirical distribution of the observed delays of the latest mature events. The estimate of p is the number
// of true labels divided by the exposure, to which a mature event adds 1 and a young one F(a). It may change once,
// as [rates.fit] finds. The amounts of a stratum's true events are a constant multiple of the others'.
//
// Two tests check that F still holds: [delays.drift] for its shape, and [estimator.lacksLabels] for labels that fail
// to arrive. If either rejects it, or too few delays were observed, nothing is estimated from it.
//
// A gain is a compound Poisson sum over the changed events. Its 95% interval is the normal one, with the variance of
// that sum, plus the errors of p, of F, of that multiple and of the reviewers' miss rate by the delta method. Events
// without an estimate add their worst and their best case instead.
type estimator struct {
	*evidence
	all         rates
	transitions map[transition]*rates
	strata      map[stratum]*rates
	// sizes has the amounts of each stratum's true labels, and those of its other events as negative.
	sizes table[cohort]
	// delays is by [stratum.Reviewed].
	delays map[bool]*delays
}

func newEstimator(v *evidence) *estimator {
	e := &estimator{evidence: v, transitions: map[transition]*rates{}, strata: map[stratum]*rates{},
		sizes: table[cohort]{}, delays: map[bool]*delays{false: newDelays(v, false), true: newDelays(v, true)}}
	ages := table[agedCohort]{}
	for key, sum := range v.Ages {
		key.Cohort.Fate = undecided
		ages.add(agedCohort{key.Cohort, v.orMature(key.Period)}, *sum)
	}
	for key, sum := range ages.sorted() {
		e.add(key.Cohort, key.Period, sum)
	}
	for wasReviewed, d := range e.delays {
		if e.lacksLabels(wasReviewed) {
			d.problem = "fewer labels have arrived than usual, so either their delay has grown or their rate has fallen"
		}
	}
	if passed := e.delays[false]; passed.count() >= minDelays && passed.problem != "" {
		e.delays[true].problem = passed.problem // quick verdicts hide the change, but their chargebacks share it
	}
	return e
}

// lacksLabels reports whether young events have clearly fewer true labels than the mature rates and delays predict.
func (e *estimator) lacksLabels(wasReviewed bool) bool {
	for _, window := range recentWindows {
		var arrived, expected, variance float64
		for s, r := range e.strata {
			if s.Reviewed != wasReviewed || r.mature.positives == 0 {
				continue
			}
			var recent sample
			for period, more := range r.recent {
				if e.isAmongLatest(period, window) {
					recent = recent.plus(1, more)
				}
			}
			due := recent.exposure * r.mature.positives / r.mature.exposure
			arrived += recent.positives
			expected += due
			variance += due + due*due/r.mature.positives
		}
		variance += expected * expected / max(1, e.delays[wasReviewed].count())
		// The square root of a Poisson count has a standard deviation of 1/2.
		z := 2 * (math.Sqrt(expected) - math.Sqrt(arrived+0.5)) / math.Sqrt(variance/expected)
		if arrived < (1-minShortfall)*expected && z > zShortfall {
			return true
		}
	}
	return false
}

// reported returns the share of its true labels that a period has by now.
func (e *estimator) reported(s stratum, period int64) float64 {
	if period == maturePeriod {
		return 1
	}
	return e.delays[s.Reviewed].reported(e.ageOf(period))
}

func ratesIn[K comparable](groups map[K]*rates, key K) *rates {
	if groups[key] == nil {
		groups[key] = &rates{}
	}
	return groups[key]
}

func (e *estimator) add(c cohort, period int64, sum total) {
	own, reported := ratesIn(e.strata, c.Stratum), e.reported(c.Stratum, period)
	if c.Truth == void {
		own.voids += sum.Events
		return
	}
	if c.Truth == young {
		own.waiting = append(own.waiting, waiting{period, sum.Events, reported})
	}
	if reported < minReported {
		return
	}
	if c.Truth != positive {
		c.Truth = negative
	}
	e.sizes.add(c, sum)
	groups := []*rates{own, ratesIn(e.transitions, c.Stratum.Transition)}
	if !c.Stratum.Transition.Stopped { // a held-out event is in two strata
		groups = append(groups, &e.all)
	}
	s := sample{exposure: sum.Events * reported}
	if c.Truth == positive {
		s.positives = sum.Events
	}
	for _, r := range groups {
		r.add(period, s)
	}
}

// odds are the expected labels of a cohort.
type odds struct {
	// void is the share of the events that fail. Of the others and of their money, these shares are true.
	void, events, money float64
	// deviation is the standard error of events.
	deviation float64
}

// size returns how many times larger than the mean a true event is, but at least 1.
func (o odds) size() float64 {
	if o.money <= o.events {
		return 1
	}
	return o.money / o.events
}

// oddsOf reports false if the labels cannot be estimated.
func (e *estimator) oddsOf(c cohort) (odds, bool) {
	own := ratesIn(e.strata, c.Stratum)
	wider, s := ratesIn(e.transitions, c.Stratum.Transition).fit().after, own.fit().after
	var o odds
	switch {
	case c.Truth == positive:
		return odds{events: 1, money: 1}, true
	case c.Truth == negative:
		return o, true
	case c.Truth == void:
		return odds{void: 1}, true
	case c.Truth == censored && own.mature.exposure+own.voids >= minHeldOut:
		o = odds{void: own.voids / (own.mature.exposure + own.voids), events: s.rate(wider.rate(0.5)),
			deviation: s.deviation()}
	case c.Truth == young && e.all.mature.exposure > 0 && e.delays[c.Stratum.Reviewed].problem == "":
		prior := wider.rate(e.all.fit().after.rate(0))
		o.events, o.deviation = own.unreported(prior, e.delays[c.Stratum.Reviewed].count())
	default:
		return o, false
	}
	weighted := o.events * e.relativeSize(c)
	o.money = weighted / (weighted + 1 - o.events)
	return o, true
}

// relativeSize returns how many times larger the amounts with true labels are than the others.
func (e *estimator) relativeSize(c cohort) float64 {
	positives := e.sizes.get(cohort{Stratum: c.Stratum, Truth: positive, Currency: c.Currency})
	others := e.sizes.get(cohort{Stratum: c.Stratum, Truth: negative, Currency: c.Currency})
	if others.Scaled == 0 {
		return 1
	}
	return (positives.Scaled/(others.Scaled/others.Events) + 1) / (positives.Events + 1)
}
