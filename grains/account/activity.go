package account

import (
	"slices"

	"github.com/granary-dev/granary/grains/account/fraud"
	"github.com/granary-dev/granary/grains/account/fraud/feature"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
)

// addActivity sets the features that version 4 added: the account's age, pace and spending.
func addActivity(v *feature.Vector, s *accountv1.Account, l ledger, tx transaction) {
	v.SetIf(feature.FirstAtMerchant, !slices.Contains(s.MerchantHashes, hash32(tx.merchant)) && !l.paid(tx.merchant))
	if s.Count > 0 {
		v[feature.AccountAgeHours] = float32(max(0, tx.at-s.FirstAtMicros) / fraud.Hour)
	}
	v[feature.SinceLastCharge] = feature.Never
	var spent1h, spent7d, spent30d int64
	for i := l.countUntil(tx.at+clockSkew) - 1; i >= 0; i-- {
		c := l.charge(i)
		age, cents := max(0, tx.at-c.at()), c.cents()
		if l.id(i) == tx.id {
			continue
		}
		sameCurrency := c.currency() == tx.currency
		if !sameCurrency {
			cents = 0
		}
		if v[feature.SinceLastCharge] == feature.Never {
			v[feature.SinceLastCharge], v[feature.LastAmount] = float32(age/1e6), float32(cents)
		}
		if age >= 30*fraud.Day {
			break
		}
		spent30d += cents
		if age < 7*fraud.Day {
			spent7d += cents
		}
		if age < fraud.Hour {
			spent1h += cents
		}
		if sameCurrency && cents == tx.cents {
			v[feature.SameAmount1d] += within(age, fraud.Day)
		}
	}
	v[feature.Spent1h], v[feature.Spent7d], v[feature.Spent30d] = float32(spent1h), float32(spent7d), float32(spent30d)
}
