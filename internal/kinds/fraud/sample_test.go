package fraud

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/granary-dev/granary/internal/kinds/fraud/feature"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

func TestSampleIsSteadyAndUnbiased(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for _, perDay := range []int64{50, 5000} {
		var s fraudv1.Sampler
		var picked, total float64
		for at := int64(0); at < 2*sampleSpan; at += Day / perDay {
			if weight := sample(&s, maxCharges, r.Uint64(), at, 1+r.Float64()); weight > 0 && at >= sampleSpan {
				picked, total = picked+1, total+float64(weight)
			}
		}
		picked, total = picked*float64(len(scorers))/maxCharges, total/float64(perDay*sampleSpan/Day)
		if math.Abs(picked-1) > 0.15 || math.Abs(total-1) > 0.15 {
			t.Errorf("%d per day: picked %.2f of the quota, standing for %.2f of the charges", perDay, picked, total)
		}
	}
}

func TestTrainerStateIsBounded(t *testing.T) {
	s := &fraudv1.Trainer{}
	inputs := make([]byte, feature.AccountBytes+feature.MerchantBytes)
	for i := range int64(2 * maxCharges) {
		e := &fraudv1.Example{Id: 1, AtMicros: 2e15 + i, Features: inputs, Label: fraudv1.Label_LABEL_FRAUD, Weight: 2}
		s.Charges = insert(s.Charges, e, maxCharges)
		relabel(s, e)
	}
	if s.SizeVT() >= 1<<20 {
		t.Errorf("the state has %d bytes", s.SizeVT())
	}
}
