package learn

import (
	"testing"

	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// offer sends examples without training, and returns them with the number that were sampled.
func (s *shop) offer(n int, label fraudv1.Label) (examples []*fraudv1.Example, sampled int) {
	s.Postpone = func() {}
	for range n {
		e := &fraudv1.Example{Id: s.random.Uint64(), AtMicros: s.now, Features: []byte{0}, Importance: 1, Label: label}
		s.Offer(s, s.state, e)
		examples = append(examples, e)
		if isSampled(s.state, e) {
			sampled++
		}
	}
	return examples, sampled
}

func TestWithdrawnExamplesDoNotThinTheSample(t *testing.T) {
	for _, label := range []fraudv1.Label{fraudv1.Label_LABEL_FRAUD, fraudv1.Label_LABEL_UNSPECIFIED} {
		s := newShop(3000)
		for range 100 {
			s.now += day
			s.offer(5, label)
		}
		wrong, _ := s.offer(20_000, label)
		published := s.state.PublishedSampler
		for _, e := range wrong {
			changed := s.Withdraw(s, s.state, e, false)
			if changed != nil {
				published = changed
			}
		}
		_, sampled := s.offer(100, label)
		if sampled != 100 {
			t.Errorf("%v: %d of 100 correct examples were sampled after the undo", label, sampled)
		}
		if published.GetMass() > quota(s.MaxExamples) {
			t.Errorf("%v: cases still preselect by %v", label, published)
		}
	}
}

func TestOneWithdrawalKeepsTheSamplingRate(t *testing.T) {
	s := newShop(3000)
	examples, _ := s.offer(20_000, fraudv1.Label_LABEL_FRAUD)
	s.Withdraw(s, s.state, examples[0], true)
	if mass := s.state.FraudSampler.Mass; mass < 19_990 || mass >= 20_000 {
		t.Errorf("the mass is %v after one of 20,000 examples was withdrawn", mass)
	}
}
