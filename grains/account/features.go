package account

import (
	"slices"

	"github.com/granary-dev/granary/grains/account/fraud"
	"github.com/granary-dev/granary/grains/account/fraud/feature"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
)

const (
	// typicalOf is how many of the latest charges define the typical amount.
	typicalOf    = 96
	outlierRatio = 2.5
	// minTypicalCents keeps a history of tiny amounts from making every purchase an outlier.
	minTypicalCents = 400
	// clockSkew is how much later than a transaction an earlier arrival may be dated and still count as its history.
	clockSkew = fraud.Minute
)

// features describes a transaction against the account's history. Every window ends at the transaction's time.
func (g logic) features(s *accountv1.Account, l ledger, tx transaction) (v feature.Vector) {
	v[feature.Amount] = float32(tx.cents)
	v[feature.Hour] = float32(tx.at % fraud.Day / fraud.Hour)
	v[feature.CurrencyHash] = float32(uint8(hash32(tx.total().Currency) - hash32("")))
	v.SetIf(feature.NewMerchant, s.Count >= minHistory && !slices.Contains(s.MerchantHashes, hash32(tx.merchant)))
	for _, other := range tx.totals {
		v.SetIf(feature.ForeignCurrency, other.Currency != "" && other.Count > tx.total().Count)
	}
	history := l.countUntil(tx.at + clockSkew)
	if typical := typicalCents(l, history, tx); typical > 0 {
		v[feature.AmountRatio] = float32(float64(tx.cents) / typical)
		v.SetIf(feature.LargestAmount, tx.cents > tx.total().MaxCents)
	}
	addCharges(&v, l, history, tx)
	addAttempt(&v, 0)
	for i, at := range l.AttemptAtMicros {
		if l.AttemptIds[i] != tx.id && at <= tx.at+clockSkew {
			addAttempt(&v, tx.at-at)
		}
	}
	for _, d := range l.Disputes {
		if d.Fraud && fraud.Recent(d.AtMicros, d.LabelledAtMicros, tx.at) {
			v[feature.Frauds30d]++
		}
	}
	for _, r := range l.Refunds {
		if r.AtMicros <= tx.at && tx.at-r.AtMicros < 30*fraud.Day {
			v[feature.Refunds30d]++
		}
	}
	if g == current {
		addActivity(&v, s, l, tx)
	}
	return v
}

// addCharges sets the features of the last 30 days from the first n charges.
func addCharges(v *feature.Vector, l ledger, n int, tx transaction) {
	var spent int64
	for i := n - 1; i >= 0 && tx.at-l.charge(i).at() < 30*fraud.Day; i-- {
		c := l.charge(i)
		if l.id(i) == tx.id {
			continue
		}
		age := max(0, tx.at-c.at())
		v[feature.Charges30d]++
		if age < fraud.Day {
			v[feature.Charges1d]++
			addAttempt(v, age)
			if c.currency() == tx.currency {
				spent += c.cents()
			}
		}
		if c.feature(feature.AmountRatio) >= outlierRatio {
			v[feature.Outliers30d]++
			v[feature.Outliers7d] += within(age, 7*fraud.Day)
			v[feature.Outliers2d] += within(age, 2*fraud.Day)
			v[feature.OutlierRunDays] = float32(age / fraud.Day)
		}
	}
	v[feature.Spent1d] = float32(spent)
	if v[feature.Charges30d] >= minHistory {
		days := min(30, (tx.at-l.charge(0).at())/fraud.Day+1)
		v[feature.ActivityRatio] = (v[feature.Charges1d] + 1) * float32(days) / v[feature.Charges30d]
	}
}

func addAttempt(v *feature.Vector, age int64) {
	v[feature.Attempts1m] += within(age, fraud.Minute)
	v[feature.Attempts10m] += within(age, 10*fraud.Minute)
	v[feature.Attempts1h] += within(age, fraud.Hour)
}

func within(age, length int64) float32 {
	if age < length {
		return 1
	}
	return 0
}

// typicalCents returns the usual amount among the first n charges, or 0 if too few are comparable. Charges without a
// currency are compared with the first named one and vice versa, so that a client can start to send currencies.
func typicalCents(l ledger, n int, tx transaction) float64 {
	typical := typicalIn(l, n, tx.currency, tx.id)
	if typical == 0 && len(tx.totals) > 1 && tx.currency < 2 && min(tx.totals[0].Currency, tx.totals[1].Currency) == "" {
		return typicalIn(l, n, 1-tx.currency, tx.id)
	}
	return typical
}

// typicalIn returns the mean of the latest amounts in a currency. It leaves out card checks and rare outliers, so that
// a thief cannot raise it.
func typicalIn(l ledger, n, currency int, except uint64) (mean float64) {
	amounts := make([]int64, 0, typicalOf)
	for i := n - 1; i >= 0 && len(amounts) < typicalOf; i-- {
		if c := l.charge(i); c.currency() == currency && c.cents() > 0 && l.id(i) != except {
			amounts = append(amounts, c.cents())
		}
	}
	if len(amounts) < minHistory {
		return 0
	}
	fewest := len(amounts) * 5 / 6
	for before := 0; len(amounts) != before && len(amounts) >= fewest; {
		var sum int64
		for _, cents := range amounts {
			sum += cents
		}
		mean, before = float64(sum)/float64(len(amounts)), len(amounts)
		limit := int64(outlierRatio * mean)
		amounts = slices.DeleteFunc(amounts, func(cents int64) bool { return cents > limit })
	}
	return max(mean, minTypicalCents)
}
