package fraud

import (
	"slices"
	"strings"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/window"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
)

const maxCurrencies = 255

// Totals are an account's or merchant's sums per currency, in order of first use.
type Totals []*accountv1.CurrencyTotal

// With returns totals that include a currency, and its index. It rejects an amount that they cannot take.
func (ts Totals) With(currency string, cents int64) (Totals, int, error) {
	i := slices.IndexFunc(ts, func(t *accountv1.CurrencyTotal) bool { return strings.EqualFold(t.Currency, currency) })
	if i < 0 {
		code := strings.ToUpper(currency)
		if code != "" && (len(code) != 3 || strings.Trim(code, "ABCDEFGHIJKLMNOPQRSTUVWXYZ") != "") {
			return nil, 0, grains.Rejectf("currency %.16q is not a three-letter code such as EUR", currency)
		}
		if len(ts) == maxCurrencies {
			return nil, 0, grains.Rejectf("currency: at most %d different currencies are allowed", maxCurrencies)
		}
		ts, i = append(slices.Clip(ts), &accountv1.CurrencyTotal{Currency: code}), len(ts)
	}
	if err := window.CheckCents(cents, max(ts[i].Cents, ts[i].RefundedCents)); err != nil {
		return nil, 0, grains.Rejectf("amount_cents: %v", err)
	}
	if i > 0 && ts[0].Count == 0 { // a refund came first, but the first place is for the first charge
		return slices.Concat(ts[i:i+1], ts[:i], ts[i+1:]), 0, nil
	}
	return ts, i, nil
}

// Charge counts a charge in the currency at an index.
func (ts Totals) Charge(i int, cents int64) {
	ts[i].Count++
	ts[i].Cents += cents
	ts[i].MaxCents = max(ts[i].MaxCents, cents)
}

// Refund counts a refund in the currency at an index.
func (ts Totals) Refund(i int, cents int64) {
	ts[i].RefundCount++
	ts[i].RefundedCents += cents
}
