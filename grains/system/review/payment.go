package review

import (
	"math"
	"slices"
	"strings"

	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// PerAccount is how many of its cases an account remembers.
const PerAccount = 1024

// paymentFeatures names the stored positions of OpenReview.features, so that a case can be read without linking the
// fraud kinds. A test compares it with their list.
var paymentFeatures = []string{
	"spent_1d_cents", "attempts_1h", "merchant_amount_ratio", "amount_cents", "amount_ratio", "largest_amount",
	"charges_1d", "charges_30d", "activity_ratio", "attempts_1m", "attempts_10m", "hour", "new_merchant",
	"currency_hash", "foreign_currency", "outliers_30d", "outliers_7d", "outliers_2d", "outlier_run_days",
	"frauds_30d", "refunds_30d", "merchant_risk", "merchant_fraud_days", "merchant_clean_charges",
	"merchant_run_length", "merchant_run_days", "merchant_fraud_amount_ratio", "first_at_merchant",
	"seconds_since_last_charge", "account_age_hours", "spent_1h_cents", "spent_7d_cents", "spent_30d_cents",
	"same_amount_1d", "last_charge_cents", "merchant_charges", "merchant_age_hours", "merchant_charges_7d",
}

// Verdict returns the outcome and rule of an account's decision under the names that apps use.
func Verdict(d *accountv1.Decision) (outcome, rule string) {
	if rule = d.GetRule(); slices.Contains(d.GetReasons(), accountv1.Reason_REASON_BLOCK_LIST) {
		rule = "block_list"
	}
	return strings.ToLower(strings.TrimPrefix(d.GetOutcome().String(), "OUTCOME_")), rule
}

// paymentLabel returns the label of a verdict on an account's case. It is complete, because the account may have
// forgotten the transaction.
func paymentLabel(o *pb.OpenReview, m *pb.MarkReview) *accountv1.Labelled {
	p := o.Payment
	return &accountv1.Labelled{TransactionId: p.TransactionId, Fraud: m.Fraud, Merchant: p.Merchant,
		ChargedAtMicros: p.AtMicros, Attempt: !o.Charged && p.Decision.GetOutcome() == accountv1.Outcome_OUTCOME_DECLINE}
}

// PaymentFeatures returns the names and values of the features in an account's case.
func PaymentFeatures(o *pb.OpenReview) (names []string, values []float64) {
	for id, stored := range o.Features {
		value := math.Round(float64(stored)*1000) / 1000
		if paymentFeatures[id] == "amount_cents" {
			value = float64(o.Payment.AmountCents) // a float32 loses digits
		}
		names, values = append(names, paymentFeatures[id]), append(values, value)
	}
	return names, values
}
