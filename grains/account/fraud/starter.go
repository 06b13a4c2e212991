package fraud

import (
	"math"
	"slices"

	"github.com/granary-dev/granary/grains/account/fraud/feature"
	"github.com/granary-dev/granary/grains/portable"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
)

// The starter rules decide until a model is trained. With the default thresholds, 640 points mean review and 920
// decline; in version 1, 600 and 880.
const (
	starterBias      = -8.85
	starterBiasV1    = -8.35
	pointsPerLogOdds = 90
)

// sign is a starter rule that applies to a transaction. One without a reason is too weak to report.
type sign struct {
	reason  accountv1.Reason
	feature feature.ID
	points  uint32
}

// signBuffer has room for all rules, and lives on the stack.
type signBuffer [11]sign

func (s sign) logOdds() float64 { return float64(s.points) / pointsPerLogOdds }

func starterLogOdds(v *feature.Vector, version uint32) float64 {
	sum := starterBias
	if version < feature.Version {
		sum = starterBiasV1
	}
	for _, s := range signs(new(signBuffer), v, version) {
		sum += s.logOdds()
	}
	return sum
}

// signs returns the starter rules of a feature version that apply, in the order of their reasons.
func signs(buffer *signBuffer, v *feature.Vector, version uint32) []sign {
	n := 0
	add := func(reason accountv1.Reason, id feature.ID, applies bool, points float32) {
		if applies {
			buffer[n] = sign{reason, id, uint32(points)}
			n++
		}
	}
	ratio, frauds, risk := v[feature.AmountRatio], v[feature.Frauds30d], v[feature.MerchantRisk]
	unusual := v[feature.MerchantAmountRatio] >= 5
	busy := v[feature.ActivityRatio] >= 3 && v[feature.Charges1d] >= 3
	riskPoints := min(2*risk, 1000)
	if version >= feature.Version { // a merchant whose later charges were genuine has probably recovered
		riskPoints /= 1 + v[feature.MerchantCleanCharges]
	}
	add(accountv1.Reason_REASON_AMOUNT_FAR_ABOVE_MEAN, feature.AmountRatio, ratio >= 3, 100*min(ratio, 8))
	add(accountv1.Reason_REASON_LARGEST_AMOUNT_YET, feature.LargestAmount, v[feature.LargestAmount] > 0, 100)
	add(accountv1.Reason_REASON_BUSY_DAY, feature.ActivityRatio, busy, 200)
	add(accountv1.Reason_REASON_NEW_MERCHANT, feature.NewMerchant, v[feature.NewMerchant] > 0, 100)
	add(accountv1.Reason_REASON_RECENT_FRAUD, feature.Frauds30d, frauds > 0, fraudPoints(v))
	add(accountv1.Reason_REASON_RISKY_MERCHANT, feature.MerchantRisk, risk >= 100, riskPoints)
	add(accountv1.Reason_REASON_UNUSUAL_FOR_MERCHANT, feature.MerchantAmountRatio, unusual, 150)
	add(accountv1.Reason_REASON_HIGH_VELOCITY, feature.Attempts10m, v[feature.Attempts10m] >= 10, 900)
	if version >= feature.Version { // these need no history
		repeats, burst := unusualCharges(v), v[feature.Attempts1h]
		add(accountv1.Reason_REASON_REPEATED_PAYMENTS, feature.Charges1d, repeats >= 1, 100*log2(1+repeats))
		add(accountv1.Reason_REASON_UNSPECIFIED, feature.Attempts1h, burst > 1, 80*log2(burst))
		add(accountv1.Reason_REASON_UNSPECIFIED, feature.Amount, true, 20*log2(1+v[feature.Amount]/1000))
	}
	return buffer[:n]
}

// unusualCharges returns the charges of the last day beyond twice the daily mean of the 29 days before.
func unusualCharges(v *feature.Vector) float32 {
	today := v[feature.Charges1d]
	return today - 2*(v[feature.Charges30d]-today)/29
}

// log2 is 0 for anything but a finite number above 1.
func log2(x float32) float32 {
	if !(x > 1 && x <= math.MaxFloat32) {
		return 0
	}
	return float32(portable.Log(float64(x)) / math.Ln2)
}

// fraudPoints rises with the share of the account's charges that were fraud.
func fraudPoints(v *feature.Vector) float32 {
	frauds := v[feature.Frauds30d]
	return max(300, 1200*frauds/(max(frauds, v[feature.Charges30d])+1))
}

// Signs returns the points for the account's features, from 0 to 1000, and the reasons for all features.
func Signs(v *feature.Vector, version uint32) (accountScore uint32, reasons []accountv1.Reason) {
	for _, s := range signs(new(signBuffer), v, version) {
		if s.reason == accountv1.Reason_REASON_UNSPECIFIED {
			continue
		}
		reasons = append(reasons, s.reason)
		if !slices.Contains(feature.OfMerchant, s.feature) {
			accountScore += s.points
		}
	}
	return min(accountScore, 1000), reasons
}
