package fraud

import (
	"testing"

	"github.com/granary-dev/granary/grains/compute/rule"
)

func TestConditionsThatMissTheirPayments(t *testing.T) {
	for condition, refused := range map[string]bool{
		`currency == "EUR" || currency == "" || merchant == "eur" || currency.startsWith("E")`: false,
		`currency == merchant || currency in {"EUR": 1} || hour == 1`:                          false,
		`currency == "eur"`: true, `hour > 1 && !("EURO" != currency)`: true, `currency in ["usd", "EUR"]`: true,
		`currency.startsWith("e")`: true, `merchant == "merchant/7"`: true, `new_merchant`: true,
	} {
		if err := checkMatches(condition); (err != nil) != refused {
			t.Errorf("%s: got %v", condition, err)
		}
	}
}

func FuzzCheckMatches(f *testing.F) {
	f.Add(`currency in ["""a"""] || merchant.startsWith("merchant/")`)
	f.Fuzz(func(_ *testing.T, condition string) {
		if rule.CheckNesting(condition) == nil {
			_ = checkMatches(condition) // it must not panic
		}
	})
}
