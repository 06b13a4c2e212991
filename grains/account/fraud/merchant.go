package fraud

import (
	"sort"
	"strings"

	"github.com/granary-dev/granary/grains/account/fraud/feature"
	merchantv1 "github.com/granary-dev/granary/proto/granary/merchant/v1"
)

const (
	riskWindow = 37 * Day
	// doubt is the number of genuine charges that every merchant's risk starts from.
	doubt   = 10
	maxRisk = 1000
	// minHistory is the number of charges from which a merchant's mean amount counts.
	minHistory      = 5
	maxCleanCharges = 20
)

// MerchantTotals returns a merchant's totals per currency. Charges of version 1 had no currency.
func MerchantTotals(s *merchantv1.Merchant) Totals {
	if len(s.Currencies) == 0 && s.Count > 0 {
		return Totals{{Count: s.Count, Cents: s.Cents}}
	}
	return s.Currencies
}

// AddMerchantFeatures adds a merchant's features to an account's.
func AddMerchantFeatures(v *feature.Vector, s *merchantv1.Merchant, currency string, at int64) {
	AddMerchantFeaturesV1(v, s, currency, at)
	if s.Count > 0 {
		v[feature.MerchantCharges] = float32(s.Count)
		v[feature.MerchantAgeHours] = float32(max(0, at-s.FirstAtMicros) / Hour)
		v[feature.MerchantCharges7d] = float32(chargesBetween(s, at-7*Day, at+Hour))
	}
}

// AddMerchantFeaturesV1 adds those of feature version 1. The model inputs among them are coarse, so that they seldom
// change and their history stays short.
func AddMerchantFeaturesV1(v *feature.Vector, s *merchantv1.Merchant, currency string, at int64) {
	for _, total := range MerchantTotals(s) {
		if strings.EqualFold(total.Currency, currency) && total.Count >= minHistory && total.Cents > 0 {
			v[feature.MerchantAmountRatio] = v[feature.Amount] * float32(total.Count) / float32(total.Cents)
		}
	}
	v[feature.MerchantRisk] = float32(Risk(s, at))

	known := s.Frauds[:FraudsUntil(s, at)]
	if len(known) == 0 {
		return
	}
	last := known[len(known)-1]
	if !Recent(last.AtMicros, last.LabelledAtMicros, at) {
		return
	}
	v[feature.MerchantFraudDays] = float32((at-last.AtMicros)/Day + 1)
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
	v[feature.MerchantRunDays] = float32((at - known[first].AtMicros) / Day)
}

// Risk returns the frauds per 1000 charges in the window that ends with the hour of a time.
func Risk(s *merchantv1.Merchant, at int64) uint32 {
	from, to := at-riskWindow, at+Hour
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
	i := sort.Search(len(hours), func(i int) bool { return int64(hours[i])*Hour > from })
	for ; i < len(hours) && int64(hours[i]) < to/Hour; i++ {
		sum += counts[i]
	}
	return sum
}

// FraudsUntil returns the number of a merchant's listed frauds up to and including a time.
func FraudsUntil(s *merchantv1.Merchant, at int64) int {
	return sort.Search(len(s.Frauds), func(i int) bool { return s.Frauds[i].AtMicros > at })
}
