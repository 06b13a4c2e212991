package review_test

import (
	"testing"

	"github.com/granary-dev/granary/grains/account/fraud/feature"
	"github.com/granary-dev/granary/grains/system/review"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func TestPaymentFeaturesMatchTheFraudKinds(t *testing.T) {
	const cents = 1<<24 + 1 // not a float32
	names, values := review.PaymentFeatures(&pb.OpenReview{
		Payment: &accountv1.Decided{AmountCents: cents}, Features: make([]float32, feature.Count)})
	for id, info := range feature.All {
		if names[id] != info.Name {
			t.Errorf("feature %d is named %q, want %q", id, names[id], info.Name)
		}
	}
	if values[feature.Amount] != cents {
		t.Errorf("the amount is %v, want %d", values[feature.Amount], cents)
	}
}
