package learn

import (
	"math"
	"slices"
	"sort"

	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// DefaultMaturityDays is the time after which an unlabelled example counts as negative, unless labels arrive sooner.
const DefaultMaturityDays = 14

const (
	// minResolved is the share of a period's charges that must be labelled or mature. Frauds are reported first, so
	// a period with fewer would overstate them.
	minResolved = 0.8
	// minDelays is the number of frauds from which their reporting delay is trusted.
	minDelays = 20
)

func maturityDays(s *fraudv1.Trainer) uint32 {
	if s.MaturityDays == nil {
		return DefaultMaturityDays
	}
	return *s.MaturityDays
}

// Maturity returns the age at which an unlabelled charge counts as genuine, or 0 for never. The default shrinks to the
// delay of 95% of the frauds, but to no less than a day.
func Maturity(s *fraudv1.Trainer) int64 {
	if s.MaturityMicros != 0 {
		return s.MaturityMicros
	}
	configured := int64(maturityDays(s)) * day
	var delays []uint32
	for _, e := range s.Frauds {
		if e.DelayHours > 0 {
			delays = append(delays, e.DelayHours)
		}
	}
	if maturityDays(s) != DefaultMaturityDays || len(delays) < minDelays {
		return configured
	}
	slices.Sort(delays)
	usual := max(day, int64(delays[len(delays)*95/100])*hour)
	// A short history can only show short delays.
	if s.ClockMicros-s.Frauds[0].AtMicros < 2*usual {
		return configured
	}
	return min(configured, usual)
}

// resolved reports whether a sampled charge is labelled or mature.
func resolved(s *fraudv1.Trainer, e *fraudv1.Example, maturity int64) bool {
	return e.Label != fraudv1.Label_LABEL_UNSPECIFIED || maturity > 0 && s.ClockMicros-e.AtMicros >= maturity
}

// periodStart returns the time from which both samples are complete. It is after all examples while one is empty.
func (l *Learner) periodStart(s *fraudv1.Trainer) int64 {
	switch {
	case len(s.Charges) == 0 || len(s.Frauds) == 0:
		return math.MaxInt64
	case len(s.Frauds) >= l.MaxPositives:
		return max(s.Charges[0].AtMicros, s.Frauds[0].AtMicros)
	}
	// Charges before the first fraud may be from a time when nothing was labelled.
	return max(s.Charges[0].AtMicros, s.Frauds[0].AtMicros-sampleSpan/5)
}

// trainingSet returns the examples of a training, the retained ones last.
func (l *Learner) trainingSet(s *fraudv1.Trainer) (frauds, genuine []*fraudv1.Example) {
	frauds, genuine = l.period(s)
	if len(genuine) == 0 {
		return frauds, genuine
	}
	frauds, genuine = withRetained(s, l.periodStart(s), frauds, genuine)
	return l.OnlyUsable(frauds), l.OnlyUsable(genuine)
}

// OnlyUsable returns the examples that may be trained on. It does not modify its argument.
func (l *Learner) OnlyUsable(examples []*fraudv1.Example) []*fraudv1.Example {
	if l.Usable == nil {
		return examples
	}
	return slices.DeleteFunc(slices.Clone(examples), func(e *fraudv1.Example) bool { return !l.Usable(e) })
}

// periodEnd returns the time after the longest period that is mostly resolved, or 0 if there is none.
func periodEnd(s *fraudv1.Trainer, from, maturity int64) (end int64) {
	var all, known float64
	for _, e := range s.Charges[countBefore(s.Charges, from):] {
		all += float64(e.Weight)
		if resolved(s, e, maturity) {
			known += float64(e.Weight)
		}
		if known >= minResolved*all || maturity == 0 {
			end = e.AtMicros + 1
		}
	}
	return end
}

// period returns the resolved examples of the longest period that both samples cover and that is mostly resolved.
func (l *Learner) period(s *fraudv1.Trainer) (frauds, genuine []*fraudv1.Example) {
	from, maturity := l.periodStart(s), Maturity(s)
	end := periodEnd(s, from, maturity)
	if end <= 0 {
		return nil, nil
	}
	for _, e := range between(s.Charges, from, end) {
		if resolved(s, e, maturity) && !isPositive(e) {
			genuine = append(genuine, e)
		}
	}
	return between(s.Frauds, from, end), genuine
}

// between returns the examples from one time up to but excluding another.
func between(sample []*fraudv1.Example, from, to int64) []*fraudv1.Example {
	return sample[countBefore(sample, from):countBefore(sample, to)]
}

func countBefore(sample []*fraudv1.Example, at int64) int {
	return sort.Search(len(sample), func(i int) bool { return sample[i].AtMicros >= at })
}
