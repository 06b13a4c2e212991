package fraud

import (
	"slices"
	"testing"

	"github.com/granary-dev/granary/grains/compute/rule"
)

func TestWarnings(t *testing.T) {
	for condition, want := range map[string]int{
		`currency == "EUR" || currency == "" || merchant == "eur" || currency.startsWith("E")`: 0,
		`currency == merchant || currency in {"EUR": 1} || hour == 1`:                          0,
		`currency == "eur"`: 1, `hour > 1 && !("EURO" != currency)`: 1, `currency in ["usd", "EUR", "€"]`: 2,
		`currency.startsWith("e")`: 1, `merchant == "merchant/7"`: 1, `new_merchant`: 1,
	} {
		if got := Warnings(condition); len(got) != want {
			t.Errorf("%s: got %q, want %d warnings", condition, got, want)
		}
	}
}

func FuzzWarnings(f *testing.F) {
	f.Add(`currency in ["""a"""] || merchant.startsWith("merchant/")`)
	f.Fuzz(func(t *testing.T, condition string) {
		if rule.CheckNesting(condition) == nil && slices.Contains(Warnings(condition), "") {
			t.Errorf("%q has an empty warning", condition)
		}
	})
}
