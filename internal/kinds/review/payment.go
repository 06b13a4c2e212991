package review

import (
	"math"
	"slices"
	"strings"

	"github.com/granary-dev/granary/internal/kinds/fraud/feature"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// PerAccount is how many of its cases an account remembers.
const PerAccount = 1024

// Verdict returns the outcome and rule of an account's decision under the names that apps use.
func Verdict(d *accountv1.Decision) (outcome, rule string) {
	if rule = d.GetRule(); slices.Contains(d.GetReasons(), accountv1.Reason_REASON_BLOCK_LIST) {
		rule = "block_list"
	}
	return strings.ToLower(strings.TrimPrefix(d.GetOutcome().String(), "OUTCOME_")), rule
}

// PaymentFeatures returns the names and values of the features in an account's case.
func PaymentFeatures(o *pb.OpenReview) (names []string, values []float64) {
	for id, stored := range o.Features {
		value := math.Round(float64(stored)*1000) / 1000
		if feature.ID(id) == feature.Amount {
			value = float64(o.Payment.AmountCents) // a float32 loses digits
		}
		names, values = append(names, feature.All[id].Name), append(values, value)
	}
	return names, values
}
