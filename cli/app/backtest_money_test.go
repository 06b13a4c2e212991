package app

import (
	"testing"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func TestBacktestShowsMinorUnitsAsMoney(t *testing.T) {
	for _, c := range []struct{ field, currency, want string }{
		{"cents", "", "11,465.61"},
		{"amount_cents", "EUR", "11,465.61 EUR"},
		{"amountMinor", "JPY", "1,146,561 JPY"},
		{"cents", "KWD", "1,146.561 KWD"},
		{"amount", "EUR", "1,146,561 EUR"},
	} {
		p := backtestPrinter{BacktestReport: &appv1.BacktestReport{AmountField: c.field, Tested: &appv1.Tally{}}}
		if got := p.moneyText(1_146_561, 1_146_561, c.currency); got != c.want {
			t.Errorf("%s in %s: got %s, want %s", c.field, c.currency, got, c.want)
		}
	}
}

func TestExperimentShowsTheDecimalsOfItsCurrency(t *testing.T) {
	s := &appv1.Spec{Labels: []*appv1.LabelSpec{{Name: "sold", Sources: []*appv1.LabelSource{{Amount: "cents"}}}}}
	for want, m := range map[string]*appv1.VariantAmount{
		"12.50": {}, "1250 JPY": {Currency: "JPY"}, "1.250 KWD": {Currency: "KWD"}, "1250": {AnyCurrency: true},
	} {
		m.Sum = 1250
		if got := amountCells(s, "sold", m)[0]; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
