package fraud

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/account/fraud/feature"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

func TestTrainerStateIsBounded(t *testing.T) {
	sample := func(n int, delay uint32) []*fraudv1.Example {
		return slices.Repeat([]*fraudv1.Example{{
			Id: 1, AtMicros: 2e15, Features: make([]byte, feature.Example.Size()), Label: fraudv1.Label_LABEL_FRAUD,
			Weight: 2, DelayHours: delay, DelaySeconds: 3600 * delay,
		}}, n)
	}
	s := &fraudv1.Trainer{Charges: sample(learner.MaxExamples, 0), Frauds: sample(learner.MaxPositives, 3000)}
	for range learner.MaxExamples / 5 { // more than a learner retains
		retained := proto.CloneOf(s.Charges[0])
		retained.Remoteness = 1
		s.Charges, s.Retained = s.Charges[1:], append(s.Retained, retained)
	}
	const nodeBytes = 11
	if size := s.SizeVT() + learner.Trees.Trees<<(learner.Trees.Depth+1)*nodeBytes; size >= 1<<20 {
		t.Errorf("the state has %d bytes", size)
	}
}
