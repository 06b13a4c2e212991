package limits

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
)

// flawOf returns "" for a file that is accepted.
func flawOf(t *testing.T, file string, args ...any) string {
	t.Helper()
	s, err := spec.Parse(fmt.Sprintf(file, args...))
	if err != nil {
		t.Fatal(args, err)
	}
	draft, err := plan.Draft(s)
	if err == nil {
		err = Check(draft.Active)
	}
	if err != nil {
		return err.Error()
	}
	return ""
}

func expectFlaw(t *testing.T, want, file string, args ...any) {
	t.Helper()
	if got := flawOf(t, file, args...); !strings.Contains(got, want) || want == "" && got != "" {
		t.Errorf("%q: got %q, want %q", args, got, want)
	}
}

func TestRefundsMustCoverTheSamePayments(t *testing.T) {
	const file = `
app: a
events:
  pay: {fields: {id: string, card: string, cents: int, unit: string}, id: id}
  news: {fields: {id: string, pay: string, cents: int}, id: id}
lists: {rates: {type: string, columns: {eur: double}}}
labels: {failed: {of: pay}, refund: {of: pay, by: news.pay, amount: news.cents}}
entities: {card: {key: card, features: {spent: {sum: pay.cents%s}, freed: {sum: refund.amount%s}}}}
derive: {euros: "cents * lists.rates[unit].eur", room: 500 - card.spent + card.freed}
decide: {pay: {rules: [{name: r, when: "%s", then: decline}]}}
`
	const both, limit = ", outcome: approve, unless: failed", "card.spent - card.freed + cents > 500"
	for _, c := range []struct{ spent, freed, when, want string }{
		{both, "", limit, "{outcome: [approve], unless: failed}"},
		{both, ", outcome: approve", limit, "{unless: failed}"},
		{both, ", outcome: decline, unless: failed", limit, "{outcome: [approve]}"},
		{", unless: failed", "", "unit == 'usd' && euros > room", "{unless: failed}"},
		{", over: 1d, ahead: 1d, where: cents > 0", ", over: 30d", limit, `{over: 1d, ahead: 1d, where: "cents > 0"}`},
		{", over: 1d, ahead: 0s", ", over: 1d", limit, "{ahead: 0s}"},
		{", over: 1d, ahead: 1d", ", over: 1d", limit, ""},
		{both, both, limit, ""},
		{"", "", limit, ""},
		{both, "", "card.spent + card.freed + cents > 500", ""},
		{both, "", "card.freed > 500", ""},
	} {
		expectFlaw(t, c.want, file, c.spent, c.freed, c.when)
	}
}

func TestSumsMustKeepCurrenciesApart(t *testing.T) {
	const file = `
app: a
events:
  pay:
    fields: {card: string, amount: double, units: int, amount_eur: double, currency: string,
      scaled_amount: {type: double, value: "currency == 'IDR' ? amount / 17000.0 : amount"}}
lists: {rates: {type: string, columns: {eur: double}}}
entities: {card: {key: %s, features: {spent: {%s}}}}
derive: {total: "amount * lists.rates[currency].eur", gross: amount * 1.19}
decide: {pay: {rules: [{name: r, when: "%s", then: review}]}}
`
	const adds, limit, euros = "add amounts of different", "card.spent > 500", "sum: pay.amount, where: currency == 'EUR'"
	for _, c := range []struct{ key, feature, when, want string }{
		{"card", "sum: pay.amount", limit, adds},
		{"card", "sum: pay.gross", limit, adds},
		{"card", "sum: pay.amount", "currency == 'EUR' && card.spent + amount > 500", adds},
		{"card", euros, "card.spent + amount > 500", "add the same test of currency"},
		{"card", euros, "currency == 'EUR' && card.spent + amount > 500", ""},
		{"[card, currency]", "sum: pay.amount", limit, ""},
		{"card", "sum: pay.amount", "units > 9", ""},
		{"card", "sum: pay.units", limit, ""},
		{"card", "sum: pay.amount_eur", limit, ""},
		{"card", "sum: pay.scaled_amount", limit, ""},
		{"card", "sum: pay.total", limit, ""},
		{"card", "count: pay", limit, ""},
	} {
		expectFlaw(t, c.want, file, c.key, c.feature, c.when)
	}
}

const spendingLimit = `
app: shop
events: {pay: {fields: {card: string, customer: string, firm: string, cents: int}}}
labels: {fraud: {of: pay}}
entities:
  card: {key: card, features: {paid: {count: pay, outcome: approve}, far: {sum: pay.customer.n}}}
  customer:
    key: customer
    stale: 1s
    features: {spent: {sum: pay.cents, outcome: approve}, idle: {since_last: pay, outcome: approve}, n: {count: pay},
      frauds: {count: fraud}}
  firm:
    key: firm
    features:
      spent: {sum: pay.twice, outcome: approve}
      declines: {count: pay, outcome: decline}
      far: {sum: pay.card.paid}
derive: {total: customer.spent + cents, over: total > 1000, twice: 2 * cents}
decide:
  pay:
    `

func TestLimitsMustCountConcurrentEvents(t *testing.T) {
	const remedy = "remove stale from customer"
	for decide, want := range map[string]string{
		"rules: [{name: r, when: customer.spent + cents > 1000, then: decline}]":            remedy,
		"rules: [{name: r, when: over, points: 5}]":                                         remedy,
		"rules: [{name: r, when: customer.idle < 60, then: decline}]":                       remedy,
		"{otherwise: decline, rules: [{name: r, when: customer.spent < 9, then: approve}]}": remedy,
		"rules: [{name: r, when: over || card.far > 3, then: decline}]":                     remedy,
		"rules: [{name: r, when: firm.declines > 3, then: decline}]":                        "",
		"rules: [{name: r, when: firm.far > 3, then: decline}]":                             "entity: firm under decide.pay",
		"rules: [{name: r, when: firm.spent + twice > 1000, then: decline}]":                "",
		"{entity: firm, rules: [{name: r, when: firm.far > 3, then: decline}]}":             "",
		"rules: [{name: r, when: over, then: decline, shadow: true}]":                       "",
		"rules: [{name: r, when: customer.n > 3, then: decline}]":                           remedy,
		"rules: [{name: r, when: customer.n > 3, then: review}]":                            "",
		"rules: [{name: r, when: customer.frauds > 3, then: decline}]":                      "",
		"rules: [{name: r, when: cents > 9 && customer.spent == 0, then: review}]":          "",
	} {
		expectFlaw(t, want, spendingLimit+"%s", decide)
	}
}
