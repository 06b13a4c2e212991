package merchant

import (
	"sort"

	"github.com/granary-dev/granary/grains/window"
	"github.com/granary-dev/granary/internal/kinds/fraud"
	"github.com/granary-dev/granary/internal/kinds/fraud/feature"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	merchantv1 "github.com/granary-dev/granary/proto/granary/merchant/v1"
)

const (
	riskWindow      = (window.Month + settleHours) * fraud.Hour
	maxCleanCharges = 20
)

// featuresOf adds the merchant's features to the account's. The model inputs among them are coarse, so that they
// seldom change and their history stays short.
func featuresOf(s *merchantv1.Merchant, account []float32, total *accountv1.CurrencyTotal, at int64) feature.Vector {
	v := feature.Of(account)
	if total.GetCount() >= minHistory && total.Cents > 0 {
		v[feature.MerchantAmountRatio] = v[feature.Amount] * float32(total.Count) / float32(total.Cents)
	}
	v[feature.MerchantRisk] = float32(risk(s, at))

	known := s.Frauds[:fraudsUntil(s, at)]
	if len(known) == 0 {
		return v
	}
	last := known[len(known)-1]
	if !fraud.Recent(last.AtMicros, last.LabelledAtMicros, at) {
		return v
	}
	v[feature.MerchantFraudDays] = float32((at-last.AtMicros)/fraud.Day + 1)
	v[feature.MerchantFraudAmountRatio] = last.AmountRatio
	// With the same reporting delay, frauds up to this time would be known. That needs no genuine labels.
	reported := at - (last.LabelledAtMicros - last.AtMicros)
	v[feature.MerchantCleanCharges] = float32(min(maxCleanCharges, chargesBetween(s, last.AtMicros, reported)))

	first := len(known) - 1
	for first > 0 && last.AtMicros-known[first-1].AtMicros < riskWindow &&
		chargesBetween(s, known[first-1].AtMicros, known[first].AtMicros) == 0 {
		first--
	}
	v[feature.MerchantRunLength] = float32(len(known) - first)
	v[feature.MerchantRunDays] = float32((at - known[first].AtMicros) / fraud.Day)
	return v
}

// risk returns the frauds per 1000 charges in the window that ends with the hour of a time.
func risk(s *merchantv1.Merchant, at int64) uint32 {
	from, to := at-riskWindow, at+fraud.Hour
	frauds := sumBetween(s.FraudHours, s.FraudHourCounts, from, to)
	if frauds == 0 {
		return 0
	}
	return uint32(min(maxRisk, 1000*frauds/(chargesBetween(s, from, to)+doubt)))
}

func chargesBetween(s *merchantv1.Merchant, from, to int64) uint64 {
	return sumBetween(s.Hours, s.HourCounts, from, to)
}

// sumBetween sums the buckets strictly between the hours of two times.
func sumBetween(hours []uint32, counts []uint64, from, to int64) (sum uint64) {
	i := sort.Search(len(hours), func(i int) bool { return int64(hours[i])*fraud.Hour > from })
	for ; i < len(hours) && int64(hours[i]) < to/fraud.Hour; i++ {
		sum += counts[i]
	}
	return sum
}
