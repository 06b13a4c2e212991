package backtest

const (
	// With fewer than minDelays, young events say nothing about a rate.
	minDelays = 5
	// Neither do those that have less than minReported of their true labels: one early label would count too much.
	minReported = 0.05
	// minHeldOut mature events must stand for the stopped ones of their stratum.
	minHeldOut = 5
)

// estimator predicts the labels of young events, and of stopped ones for which a holdout stands.
type estimator struct {
	*evidence
	all         rates
	transitions map[transition]*rates
	strata      map[stratum]*rates
	// sizes has the amounts of each stratum's true labels, and those of its other events as negative.
	sizes table[cohort]
	// within has the number of delays up to each step, by [stratum.Reviewed].
	within map[bool][]float64
}

func newEstimator(v *evidence) *estimator {
	e := &estimator{evidence: v, transitions: map[transition]*rates{}, strata: map[stratum]*rates{},
		sizes: table[cohort]{}, within: map[bool][]float64{}}
	for _, wasReviewed := range []bool{false, true} {
		sum := 0.0
		for step := range int64(delaySteps + 1) {
			sum += v.Delays.get(delay{wasReviewed, step}).Events
			e.within[wasReviewed] = append(e.within[wasReviewed], sum)
		}
	}
	ages := table[agedCohort]{}
	for key, sum := range v.Ages {
		ages.add(agedCohort{key.Cohort, v.orMature(key.Period)}, *sum)
	}
	for key, sum := range ages.sorted() {
		e.add(key.Cohort, key.Period, sum)
	}
	return e
}

// delays counts the true labels of mature events that arrived up to a step.
func (e *estimator) delays(step int) float64 { return e.within[false][step] + e.within[true][step] }

// reported returns the share of its true labels that a period has by now.
func (e *estimator) reported(s stratum, period int64) float64 {
	within := e.within[s.Reviewed]
	switch {
	case period == maturePeriod:
		return 1
	case within[delaySteps] < minDelays:
		return 0
	}
	oldest := e.Now - period*e.periodLength()
	age := (oldest + max(0, oldest-e.periodLength())) / 2
	return within[min(e.stepOf(age), delaySteps-1)] / within[delaySteps]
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
	case c.Truth == young && e.all.mature.exposure > 0:
		prior := wider.rate(e.all.fit().after.rate(0))
		o.events = own.unreported(prior, 0)
		o.deviation = max(own.unreported(prior, 1)-o.events, o.events-own.unreported(prior, -1))
	default:
		return o, false
	}
	weighted := o.events * e.relativeSize(c)
	o.money = weighted / (weighted + 1 - o.events)
	return o, true
}

// relativeSize returns how many times larger the amounts with true labels are than the others.
func (e *estimator) relativeSize(c cohort) float64 {
	positives := e.sizes.get(cohort{c.Stratum, positive, c.Currency})
	others := e.sizes.get(cohort{c.Stratum, negative, c.Currency})
	if others.Scaled == 0 {
		return 1
	}
	return (positives.Scaled/(others.Scaled/others.Events) + 1) / (positives.Events + 1)
}
