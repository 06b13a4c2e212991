package backtest

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	// A distribution has at least minDelays, and no older ones once it has enoughDelays.
	minDelays, enoughDelays = 10, 200
	// minDrift is the change of the mean delay that matters, in steps.
	minDrift = delaySteps / 50
	// From zDrift standard errors on, a change of the delays is not taken for chance.
	zDrift = 3
	// One delay counts as at most zOutlier standard deviations, so that it alone shows no change.
	zOutlier = 2.5
)

// recentWindows are the numbers of latest periods in which a change is looked for.
var recentWindows = []int64{periods, periods / 2, periods / 4, periods / 8}

// delay groups true labels by the time that they took to arrive.
type delay struct {
	Reviewed bool
	// Period is that of the event, or maturePeriod if it has been mature for as long again.
	Period int64
	Mature bool
	// Step is delaySteps for a label that came after its event had matured. An Assumed delay has none.
	Step    int64
	Assumed bool
}

// delayOf reports false if nobody has observed the delay, as when an import made up the label's time.
func delayOf(row *training.Row, label *pb.Label) (_ int64, observed bool) {
	dated, waited := label.Time-row.Time, plan.KnownAt(label)-row.Arrived
	switch {
	case label.Imported:
		return 0, false
	case label.Untimed:
		return waited, !row.History && row.Arrived-row.Time <= plan.MaxAhead.Microseconds()
	case row.History:
		return dated, dated > 0 // otherwise it has the time of its event
	}
	return max(dated, waited), true // a chargeback may arrive long after the date that it has
}

func (v *evidence) addDelay(result Result, label *pb.Label, wasReviewed bool) {
	d := delay{Reviewed: wasReviewed, Period: v.orOld(result.Time / v.periodLength()), Mature: !v.isYoung(result)}
	if length, observed := delayOf(result.Row, label); observed {
		d.Step = v.stepOf(length)
	} else {
		d.Assumed = true
	}
	v.Delays.add(d, total{Events: 1})
}

func (v *evidence) orOld(period int64) int64 {
	if period < v.Now/v.periodLength()-2*periods {
		return maturePeriod
	}
	return period
}

// lateLabels counts the observed delays of mature events, and those of them that exceeded the maturity.
func (v *evidence) lateLabels() (late, all float64) {
	for d, sum := range v.Delays {
		if d.Mature && !d.Assumed {
			all += sum.Events
		}
		if d.Step == delaySteps {
			late += sum.Events
		}
	}
	return late, all
}

// moments sum up delays, in steps.
type moments struct{ count, sum, squares float64 }

// delays is the distribution of the delays of the reviewed events, or of the others.
type delays struct {
	// upTo has the moments of the delays up to each step.
	upTo [delaySteps + 1]moments
	// problem says why the distribution must not be used, or is empty.
	problem string
}

// newDelays takes the delays of the latest mature events, because young ones show only the short delays.
func newDelays(v *evidence, wasReviewed bool) *delays {
	oldest, assumed := v.observedSince(wasReviewed)
	var counts [delaySteps + 1]float64
	for d, sum := range v.Delays {
		if d.Reviewed == wasReviewed && d.Mature && !d.Assumed && v.orOld(d.Period) >= oldest {
			counts[d.Step] += sum.Events
		}
	}
	out := &delays{}
	var m moments
	for step, n := range counts {
		m = moments{m.count + n, m.sum + n*float64(step), m.squares + n*float64(step*step)}
		out.upTo[step] = m
	}
	switch {
	case m.count >= minDelays:
		out.problem = out.drift(v, wasReviewed)
	case assumed:
		out.problem = "imported labels have only an assumed delay, and too few real delays have been observed"
	default:
		out.problem = fmt.Sprintf("fewer than %d mature events show how long a true label takes to arrive", minDelays)
	}
	return out
}

// observedSince returns the oldest period whose delays count. It stops at an imported history, in which only the long
// delays were observed: the labels that came sooner were in the file. A few assumed delays do not matter.
func (v *evidence) observedSince(wasReviewed bool) (oldest int64, anyAssumed bool) {
	type counts struct{ observed, mature, assumed float64 }
	byPeriod := map[int64]counts{}
	for d, sum := range v.Delays {
		c := byPeriod[v.orOld(d.Period)]
		switch {
		case d.Reviewed != wasReviewed:
		case d.Assumed:
			c.assumed += sum.Events
		case d.Mature:
			c.mature += sum.Events
			fallthrough
		default:
			c.observed += sum.Events
		}
		byPeriod[v.orOld(d.Period)] = c
	}
	var all counts
	oldest = math.MaxInt64
	for _, period := range slices.Backward(slices.Sorted(maps.Keys(byPeriod))) {
		c := byPeriod[period]
		all = counts{all.observed + c.observed, all.mature + c.mature, all.assumed + c.assumed}
		if all.assumed > 2+all.observed/20 {
			break
		}
		oldest = period
		if all.mature >= enoughDelays {
			break
		}
	}
	return oldest, all.assumed > 0
}

func (d *delays) count() float64 { return d.upTo[delaySteps].count }

// reported returns the share of the true labels that arrive up to a step.
func (d *delays) reported(step int64) float64 {
	if d.problem != "" {
		return 0
	}
	return d.upTo[min(step, delaySteps-1)].count / d.count()
}

// drift compares the delay of each young event's label with the earlier delays that fit into its age. That does not
// depend on the rate of true labels, so it tells a new attack from a faster bank.
func (d *delays) drift(v *evidence, wasReviewed bool) (problem string) {
	// A label that is sooner than nearly all earlier ones is compared with their first tenth.
	least := int64(slices.IndexFunc(d.upTo[:], func(m moments) bool { return m.count >= d.count()/10 }))
	for _, window := range recentWindows {
		var labels, excess, variance, meanError float64
		for key, sum := range v.Delays {
			if key.Reviewed != wasReviewed || key.Mature || key.Assumed || !v.isAmongLatest(key.Period, window) {
				continue
			}
			limit := max(least, v.ageOf(key.Period))
			m := d.upTo[limit]
			mean := m.sum / m.count
			// The last term allows for a delay that the sample lacks.
			spread := max(0, m.squares/m.count-mean*mean) + float64(limit*limit)/(2*(m.count+1))
			labels += sum.Events
			bound := zOutlier * math.Sqrt(spread)
			excess += sum.Events * min(max(float64(key.Step)-mean, -bound), bound)
			variance += sum.Events * spread
			meanError += sum.Events * math.Sqrt(spread/m.count)
		}
		switch noise := max(minDrift*labels, zDrift*math.Sqrt(variance+meanError*meanError)); {
		case excess > noise:
			return "labels now arrive later than they did"
		case excess < -noise:
			return "labels now arrive sooner than they did"
		}
	}
	return ""
}
