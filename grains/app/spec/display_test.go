package spec_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/spec"
)

func TestAmountAndShow(t *testing.T) {
	for options, want := range map[string]string{
		"":                                  "cents []",
		"amount: rate":                      "rate []",
		"show: [type, card.spend, high]":    "cents [type card.spend high]",
		"show: type":                        "cents [type]",
		"amount: type":                      "the amount needs int or double",
		"amount: card.spend":                `unknown field of payment "card.spend"`,
		"show: [card.spent]":                `did you mean "card.spend"`,
		"show: [type, type]":                "show lists type twice",
		"show: [[type]]":                    "must be a single value",
		"show: [a, b, c, d, e, f, g, h, i]": "show must have 1 to 8 entries",
	} {
		s, _, err := parse(spend + "derive: {high: cents > 5}\ndecide: {payment: {" + options + "}}")
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(spec.AmountField(s, s.Events[0]), " ", s.Decide[0].Show)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", options, got, want)
		}
	}
}
