package learn

import (
	"math"

	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

const (
	// sampleSpan is the event time in which a sampler fills its capacity.
	sampleSpan = 150 * day
	// trafficMemory is the time constant with which a sampler follows the traffic.
	trafficMemory = 15 * day
	// minImportance bounds the weight of an example that the model is sure of.
	minImportance = 0.02
	// MaxImportance is that of an example at even odds, and of the rare evidence about events that a model stops.
	MaxImportance = 0.5
)

// Importance prefers the examples that the model is least sure of, because their labels teach it most.
func Importance(probability float64) float64 {
	return max(minImportance, math.Sqrt(probability*(1-probability)))
}

// Sample counts a candidate, and picks candidates in proportion to their importance. It returns how many this one
// stands for, or 0 if it is not picked. The id is a hash and serves as the random number. A candidate that passed
// [Learner.Preselect] has that weight, and any other has 1.
func Sample(s *fraudv1.Sampler, capacity int, id uint64, at int64, importance, weight float64) float32 {
	// Both directions are bounded so that one misdated event has little effect.
	switch elapsed := at - s.ClockMicros; {
	case elapsed > 0:
		s.Mass /= 1 + float64(min(elapsed, day))/float64(trafficMemory)
		s.ClockMicros = at
	case elapsed < -sampleSpan:
		s.ClockMicros = at
	}
	s.Mass += float64(importance * weight)
	return pick(id, min(1/weight, quota(capacity)*importance/s.Mass))
}

// Preselect is [Sample] by a copy of the trainer's sampler, which may be nil. It keeps all but a steady number of
// examples away from the trainer, whatever the traffic.
func (l *Learner) Preselect(s *fraudv1.Sampler, id uint64, at int64, importance float64) (weight float32) {
	return pick(id, min(1, quota(l.MaxExamples)*importance/(massAt(s, at)+importance)))
}

// outdated reports whether a copy of a sampler would preselect a fifth more or less than the original.
func (l *Learner) outdated(copied, original *fraudv1.Sampler) bool {
	floor := quota(l.MaxExamples) * minImportance // up to this mass, all examples are picked
	ratio := max(floor, massAt(copied, original.ClockMicros)) / max(floor, original.Mass)
	return ratio < 0.8 || ratio > 1.2
}

func massAt(s *fraudv1.Sampler, at int64) float64 {
	return s.GetMass() / (1 + float64(max(0, at-s.GetClockMicros()))/float64(trafficMemory))
}

func quota(capacity int) float64 { return float64(capacity) / float64(sampleSpan/trafficMemory) }

func pick(id uint64, chance float64) (weight float32) {
	if float64(id>>11) >= chance*(1<<53) {
		return 0
	}
	return float32(1 / chance)
}
