package fraud

import (
	"github.com/granary-dev/granary/internal/kinds/fraud/feature"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
)

// The starter rules decide until a model is trained. Their points are set by judgement. With the default thresholds,
// 600 points mean review and 900 decline.
const (
	starterBias      = -8.35
	pointsPerLogOdds = 90
)

// sign is a starter rule that applies to a transaction.
type sign struct {
	reason  accountv1.Reason
	feature feature.ID
	points  uint32
}

// signs returns the starter rules that apply, in the order of their reasons.
func signs(v *feature.Vector) (found []sign) {
	add := func(reason accountv1.Reason, id feature.ID, applies bool, points float32) {
		if applies {
			found = append(found, sign{reason, id, uint32(points)})
		}
	}
	ratio, frauds, risk := v[feature.AmountRatio], v[feature.Frauds30d], v[feature.MerchantRisk]
	unusual := v[feature.MerchantAmountRatio] >= 5
	busy := v[feature.ActivityRatio] >= 3 && v[feature.Charges1d] >= 3
	add(accountv1.Reason_REASON_AMOUNT_FAR_ABOVE_MEAN, feature.AmountRatio, ratio >= 3, 100*min(ratio, 8))
	add(accountv1.Reason_REASON_LARGEST_AMOUNT_YET, feature.LargestAmount, v[feature.LargestAmount] > 0, 100)
	add(accountv1.Reason_REASON_BUSY_DAY, feature.ActivityRatio, busy, 200)
	add(accountv1.Reason_REASON_NEW_MERCHANT, feature.NewMerchant, v[feature.NewMerchant] > 0, 100)
	add(accountv1.Reason_REASON_RECENT_FRAUD, feature.Frauds30d, frauds > 0, fraudPoints(v))
	add(accountv1.Reason_REASON_RISKY_MERCHANT, feature.MerchantRisk, risk >= 100, min(2*risk, 1000))
	add(accountv1.Reason_REASON_UNUSUAL_FOR_MERCHANT, feature.MerchantAmountRatio, unusual, 150)
	add(accountv1.Reason_REASON_HIGH_VELOCITY, feature.Attempts10m, v[feature.Attempts10m] >= 10, 900)
	return found
}

// fraudPoints rises with the share of the account's charges that were fraud.
func fraudPoints(v *feature.Vector) float32 {
	frauds := v[feature.Frauds30d]
	return max(300, 1200*frauds/(max(frauds, v[feature.Charges30d])+1))
}

// Signs returns the points for the account's features, from 0 to 1000, and the reasons for all features.
func Signs(v *feature.Vector) (accountScore uint32, reasons []accountv1.Reason) {
	for _, s := range signs(v) {
		reasons = append(reasons, s.reason)
		if s.feature >= feature.FirstInput && s.feature < feature.FirstMerchant {
			accountScore += s.points
		}
	}
	return min(accountScore, 1000), reasons
}
