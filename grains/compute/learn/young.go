package learn

import (
	"math"
	"slices"
	"sort"

	"github.com/granary-dev/granary/grains/compute/learn/boost"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// A label is early if its delay is within earlyQuantile of the usual ones. Chance explains a share of up to maxEarly,
// and any further ones come through a faster channel.
const earlyQuantile, maxEarly = 0.05, 0.15

// minLateDays is the number of days on which late labels must have arrived. Those of a single upload only lack a time.
const minLateDays = 10

// delays are in order.
type delays []int64

// within returns the share of delays up to an age.
func (d delays) within(age int64) float64 {
	return float64(sort.Search(len(d), func(i int) bool { return d[i] > age })) / float64(max(1, len(d)))
}

// reporting estimates how many of an event's possible true labels have arrived at each age.
type reporting struct {
	// An event has all its labels from the age horizon on.
	now, horizon int64
	// usual has the delays of mature events. fast has those of young events that are too short to be among them, and
	// fastShare is their share of the young labels.
	usual, fast delays
	fastShare   float64
	// silent is the share of negative events that get no label. Without any, a missing label says nothing.
	silent float64
}

func (l *Learner) setDelay(e *fraudv1.Example, delay int64) {
	e.DelayHours = uint32(1 + delay/hour)
	if l.WeighYoung {
		e.DelaySeconds = uint32(min(1+delay/second, math.MaxUint32))
	}
}

// delayOf is rounded down. It takes an example with DelayHours.
func delayOf(e *fraudv1.Example) int64 {
	if e.DelaySeconds > 0 {
		return int64(e.DelaySeconds-1) * second
	}
	return int64(e.DelayHours-1) * hour
}

func delaysOf(frauds []*fraudv1.Example) (all delays) {
	for _, e := range frauds {
		if e.DelayHours > 0 {
			all = append(all, delayOf(e))
		}
	}
	slices.Sort(all)
	return all
}

// reporting returns nil if young examples do not count.
func (l *Learner) reporting(s *fraudv1.Trainer) *reporting {
	maturity := Maturity(s)
	if !l.WeighYoung || maturity == 0 {
		return nil
	}
	horizon := maturity
	if l.WeighLate && s.MaturityMicros == 0 {
		horizon = max(maturity, lateHorizon(s))
	}
	youngFrom := s.ClockMicros - horizon + 1
	mature := countBefore(s.Frauds, youngFrom)
	r := &reporting{now: s.ClockMicros, horizon: horizon, usual: delaysOf(s.Frauds[:mature]),
		silent: silentShare(s.Charges[:countBefore(s.Charges, youngFrom)])}
	if len(r.usual) < minDelays {
		r.usual = delaysOf(s.Frauds)
		return r
	}
	r.findFast(s.Frauds[mature:])
	return r
}

// lateHorizon returns the delay of 95% of the frauds, or 0 if they do not keep arriving after the default maturity. It
// leaves half of the sample's time for the events that show all delays.
func lateHorizon(s *fraudv1.Trainer) int64 {
	lateDays := map[int64]bool{}
	for _, e := range s.Frauds {
		if e.DelayHours > 0 && delayOf(e) > DefaultMaturityDays*day {
			lateDays[(e.AtMicros+delayOf(e))/day] = true
		}
	}
	if len(lateDays) < minLateDays {
		return 0
	}
	all := delaysOf(s.Frauds)
	return min(all[len(all)*95/100], min(sampleSpan, s.ClockMicros-s.Frauds[0].AtMicros)/2)
}

func silentShare(mature []*fraudv1.Example) float64 {
	var negative, silent float64
	for _, e := range mature {
		if !isPositive(e) {
			negative += float64(e.Weight)
		}
		if e.Label == fraudv1.Label_LABEL_UNSPECIFIED {
			silent += float64(e.Weight)
		}
	}
	return silent / max(1, negative)
}

// findFast keeps a new source of quick labels from passing for the start of a large wave of slow ones.
func (r *reporting) findFast(young []*fraudv1.Example) {
	var early []*fraudv1.Example
	timed := 0
	for _, e := range young {
		if e.DelayHours == 0 {
			continue
		}
		timed++
		if r.usual.within(delayOf(e)) <= float64(earlyQuantile*r.usual.within(r.now-e.AtMicros)) {
			early = append(early, e)
		}
	}
	r.fast = delaysOf(early)
	r.fastShare = max(0, float64(len(early))/float64(max(1, timed))-maxEarly) / (1 - maxEarly)
}

// reported returns the share of true labels that an event from a time would have by now.
func (r *reporting) reported(at int64) float64 {
	age := r.now - at
	if age >= r.horizon {
		return 1
	}
	return float64((1-r.fastShare)*r.usual.within(age)) + float64(r.fastShare*r.fast.within(age))
}

// young returns the unresolved examples of the training period that could have a label by now.
func (l *Learner) young(s *fraudv1.Trainer, r *reporting) (examples []*fraudv1.Example) {
	from, maturity := l.periodStart(s), Maturity(s)
	for _, e := range between(s.Charges, from, periodEnd(s, from, maturity)) {
		if !resolved(s, e, maturity) && r.silent > 0 && r.reported(e.AtMicros) > 0 {
			examples = append(examples, e)
		}
	}
	return examples
}

// weigh adjusts the row of an example that is young. A stopped event has no unlabelled ones beside it.
func (r *reporting) weigh(row *boost.Row, e *fraudv1.Example) {
	young := r.now-e.AtMicros < r.horizon
	switch {
	case young && e.Label == fraudv1.Label_LABEL_UNSPECIFIED:
		row.Weight, row.Unreported = float64(row.Weight*r.silent), 1-r.reported(e.AtMicros)
	case young && row.Positive && e.DelayHours > 0:
		row.Unreported = 1 - r.reported(e.AtMicros)
	}
}
