package spec_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/spec"
)

const priced = `app: a
events:
  pay: {fields: {id: string, card: string, value: int}, id: id}
  refund: {fields: {id: string, pay: string, cents: int, eur_cents: int, currency: string}, id: id}
entities: {card: {key: card, features: {n: {count: pay}}}}
derive: {eur: value * 2, high: value > 5}
`

func TestCosts(t *testing.T) {
	for decision, want := range map[string]string{
		"pay: {amount: value}": "0 0 0",
		"pay: {amount: eur}":   "0 0 0",
		"pay: {amount: value, costs: {fee: 15, margin: 0.3, review: 2}}": "15 0.3 2",
		"pay: {amount: high}":                             "high is not a number",
		"refund: {amount: eur}":                           "unknown field",
		"pay: {costs: {margin: 0.3}}":                     "needs the amount",
		"refund: {costs: {margin: 0.3}}":                  "needs a label",
		"pay: {amount: eur, costs: {fee: 1}}":             "needs margin",
		"pay: {amount: eur, costs: {margin: 30%}}":        "0 0.3 0",
		"pay: {amount: eur, costs: {margin: 200%}}":       "0 2 0",
		"pay: {amount: eur, costs: {margin: 30}}":         "write 0.3 or 30%",
		"pay: {amount: eur, costs: {margin: 1, fee: -1}}": "fee must be a number",
		"pay: {amount: eur, costs: {margin: 1, fees: 1}}": `did you mean "fee"`,
	} {
		s, _, err := parse(priced + "labels: {fraud: {of: pay}}\ndecide: {" + decision + "}")
		got := fmt.Sprint(err)
		if err == nil {
			c := s.Decide[0].Costs
			got = fmt.Sprint(c.GetFee(), c.GetMargin(), c.GetReview())
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", decision, got, want)
		}
	}
}

func TestLabelCurrency(t *testing.T) {
	for amount, want := range map[string]string{
		"cents":     "true",
		"eur_cents": "EURfalse",
		"cents, where: cents > 0 && currency == 'jpy'":              "JPYfalse",
		"cents, where: cents < 0 || cents > 9 && currency == 'jpy'": "true",
	} {
		s, _, err := parse(priced + "labels: {back: {of: pay, by: refund.pay, amount: refund." + amount + "}}")
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(spec.LabelCurrency(s, s.Labels[0])); got != want {
			t.Errorf("%s: got %s, want %s", amount, got, want)
		}
	}
}
