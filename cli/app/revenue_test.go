package app

import (
	"strings"
	"testing"

	"github.com/granary-dev/granary/cli"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func TestRevenueIsShownByCurrency(t *testing.T) {
	net := &appv1.VariantAmount{Sum: 80, Verdict: "higher",
		PerUnitDifference: &appv1.Estimate{Value: 2, Low: new(1.0), High: new(3.0)}}
	variants := []*appv1.VariantRevenue{{Name: "a", Net: &appv1.VariantAmount{}},
		{Name: "b", Units: 10, Orders: 3, Ordered: 100, Refunds: 1, Refunded: 20, Net: net}}
	report := &appv1.RevenueReport{Experiments: []*appv1.ExperimentRevenue{{Id: "other"}, {Id: "1",
		Currencies: []*appv1.CurrencyRevenue{{Currency: "EUR", Variants: variants}, {Currency: "JPY", Variants: variants}},
		Omitted:    []*appv1.RevenueOmission{{Count: 7, Description: "strays"}}}}}
	out := &strings.Builder{}
	err := printRevenue(&cli.App{Out: out}, &appv1.Experiment{Id: "1", Split: "visitor"}, report)
	if err != nil {
		t.Fatal(err)
	}
	wantLines(t, out.String(), `ordered +a +0\.00 EUR +0 +0 +- +-`, `refunded +b +20\.00 EUR +1 +10 +2\.000 +-`,
		`net +b +80 JPY +4 +10 +8\.0 +\+2\.0 \(\+1\.0 to \+3\.0\)`,
		`revenue:? +b has a higher net revenue \(EUR\) than a, per visitor`, `left out:? +strays: 7`)
}
