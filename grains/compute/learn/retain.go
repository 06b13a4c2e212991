package learn

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/compute/learn/boost"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// A model that is obeyed gets no new examples of what it stops, and would forget a pattern as the old ones leave the
// training period. After the first stop, a learner therefore retains the leaving examples that score high. It chooses
// by score and time, never by label, so the probabilities stay calibrated.

// maxRetained is the most retained examples. They take their room from the sample of all examples.
const maxRetained = 1500

func (l *Learner) publish(s *fraudv1.Trainer, sampler *fraudv1.Sampler) *fraudv1.Sampler {
	s.PublishedSampler = proto.CloneOf(sampler)
	s.PublishedSampler.StoppedAtMicros, s.PublishedSampler.KeepsStops = s.StoppedAtMicros, l.KeepStops
	return s.PublishedSampler
}

// admit adds an example to one of the two samples, which loses its oldest if it is full. That may move the start of
// the training period, and so also end the use of examples in the other sample.
func (l *Learner) admit(s *fraudv1.Trainer, e *fraudv1.Example) {
	began := l.periodStart(s)
	var charges, frauds []*fraudv1.Example
	if isPositive(e) {
		frauds, s.Frauds = trim(insert(s.Frauds, e), l.MaxPositives)
	} else {
		charges, s.Charges = trim(insert(s.Charges, e), l.MaxExamples-len(s.Retained))
	}
	if s.StoppedAtMicros == 0 || s.Model == nil {
		return
	}
	begins := max(began, l.periodStart(s))
	charges = slices.Concat(charges, between(s.Charges, began, begins))
	charges = slices.DeleteFunc(charges, isPositive) // the other sample stands for these
	for _, left := range slices.Concat(charges, frauds, between(s.Frauds, began, begins)) {
		if left.AtMicros >= began {
			l.retain(s, left)
		}
	}
}

func trim(sample []*fraudv1.Example, limit int) (evicted, rest []*fraudv1.Example) {
	n := max(0, len(sample)-limit)
	return sample[:n], sample[n:]
}

// retain keeps an example if the model scores it at least halfway from the base rate to even odds, or as a reference.
func (l *Learner) retain(s *fraudv1.Trainer, e *fraudv1.Example) {
	_, repeated := find(s.Retained, e)
	if repeated {
		return
	}
	remoteness, base := boost.LogOdds(s.Model, l.Inputs(s, e.Features)), s.Model.Bias
	if base < 0 { // a policy stops the rarer class
		remoteness, base = -remoteness, -base
	}
	switch {
	case l.needsReference(s, e):
		remoteness = referenceMark
	case remoteness > base/2:
		return
	default:
		remoteness = max(0, remoteness)
	}
	if !resolved(s, e, Maturity(s)) {
		return
	}
	s.Retained = insert(s.Retained, &fraudv1.Example{Id: e.Id, AtMicros: e.AtMicros, Features: e.Features, Label: e.Label,
		Weight: e.Weight, Holdout: e.Holdout, Remoteness: float32(remoteness)})
	if len(s.Retained) > maxRetained {
		// The examples that are least likely to be stopped have successors, so they go first. Otherwise the oldest does.
		worst := slices.MaxFunc(s.Retained, func(a, b *fraudv1.Example) int {
			return cmp.Compare(max(0, a.Remoteness), max(0, b.Remoteness))
		})
		s.Retained = slices.DeleteFunc(s.Retained, func(e *fraudv1.Example) bool { return e == worst })
	}
}

// forgetRefuted drops the retained example that a late label contradicts.
func forgetRefuted(s *fraudv1.Trainer, label *fraudv1.Example) {
	i, found := find(s.Retained, label)
	if found && isPositive(s.Retained[i]) != isPositive(label) {
		s.Retained = slices.Delete(s.Retained, i, i+1)
	}
}

// withRetained adds the retained examples from before a time to those of a training period.
func withRetained(s *fraudv1.Trainer, from int64, frauds, genuine []*fraudv1.Example) (_, _ []*fraudv1.Example) {
	frauds, genuine = slices.Clip(frauds), slices.Clip(genuine)
	for _, e := range s.Retained[:countBefore(s.Retained, from)] {
		if isPositive(e) {
			frauds = append(frauds, e)
		} else {
			genuine = append(genuine, e)
		}
	}
	return frauds, genuine
}

func isPositive(e *fraudv1.Example) bool { return e.Label == fraudv1.Label_LABEL_FRAUD }
