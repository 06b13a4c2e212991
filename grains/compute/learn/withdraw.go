package learn

import (
	"slices"

	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// Withdraw removes an example, or only its label, from the samples. A training follows once such changes pause. The
// result is as for [Learner.Offer].
func (l *Learner) Withdraw(t Turn, s *fraudv1.Trainer, e *fraudv1.Example, labelOnly bool) (changed *fraudv1.Sampler) {
	if !isSampled(s, e) {
		return nil
	}
	s.Frauds = remove(s.Frauds, s.FraudSampler, e)
	s.Retained = remove(s.Retained, nil, e)
	s.Stops = remove(s.Stops, nil, e)
	i, isCharge := find(s.Charges, e)
	if !labelOnly {
		s.Charges = remove(s.Charges, s.ChargeSampler, e)
	} else if isCharge {
		s.Charges[i].Label = fraudv1.Label_LABEL_UNSPECIFIED
	}
	s.Fresh++
	if !s.Scheduled {
		l.schedule(t, s)
	}
	if s.ChargeSampler == nil || !l.outdated(s.PublishedSampler, s.ChargeSampler) {
		return nil
	}
	return l.publish(s, s.ChargeSampler)
}

// remove also takes the example's share out of the sampler's mass, if there is a sampler. Otherwise an undone import
// would keep most of the correct examples out of the sample for weeks.
func remove(sample []*fraudv1.Example, sampler *fraudv1.Sampler, e *fraudv1.Example) []*fraudv1.Example {
	i, found := find(sample, e)
	if !found {
		return sample
	}
	removed := float64(sample[i].Weight)
	sample = slices.Delete(sample, i, i+1)
	if sampler != nil {
		remaining := weightSince(sample, sampler.ClockMicros-trafficMemory)
		sampler.Mass = sampler.Mass * remaining / (remaining + removed)
	}
	return sample
}

// weightSince estimates the number of examples that were offered from an event time on.
func weightSince(sample []*fraudv1.Example, from int64) (weight float64) {
	for _, e := range sample {
		if e.AtMicros+int64(e.DelayHours)*hour >= from {
			weight += float64(e.Weight)
		}
	}
	return weight
}
