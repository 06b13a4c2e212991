package fraud

import fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"

const (
	// sampleSpan is the time in which all scorers together fill one of the trainer's samples.
	sampleSpan = 150 * Day
	// trafficMemory is the time constant with which a sampler follows the traffic.
	trafficMemory = 15 * Day
)

// sample picks candidates in proportion to their importance. It returns how many candidates this one stands for, or 0
// if it is not picked. The id is a hash and serves as the random number.
func sample(s *fraudv1.Sampler, capacity int, id uint64, at int64, importance float64) (weight float32) {
	// Both directions are bounded so that one misdated event has little effect.
	switch elapsed := at - s.ClockMicros; {
	case elapsed > 0:
		s.Mass /= 1 + float64(min(elapsed, Day))/float64(trafficMemory)
		s.ClockMicros = at
	case elapsed < -sampleSpan:
		s.ClockMicros = at
	}
	s.Mass += importance
	quota := float64(capacity/len(scorers)) / float64(sampleSpan/trafficMemory)
	chance := min(1, quota*importance/s.Mass)
	if float64(id>>11) >= chance*(1<<53) {
		return 0
	}
	return float32(1 / chance)
}
