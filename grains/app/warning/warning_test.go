package warning

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const file = `
app: a
events:
  e: {fields: {id: string, at: time, user: string, n: int, x: double, ok: bool}, id: id, time: at}
entities:
  user: {key: user, features: {total: {sum: e.n, over: 1d, where: x > 0}}}
  pair: {key: [user, n], features: {seen: {count: e}}}
`

func resolve(t testing.TB, app *pb.App, text string) plan.Resolution {
	t.Helper()
	s, err := spec.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return plan.Resolve(app, plan.WithGenerations(app, s), app.Changed+10)
}

const spendingLimit = `
app: shop
edition: 2
events: {pay: {fields: {card: string, customer: string, firm: string, cents: int}}}
entities:
  card: {key: card, features: {paid: {count: pay, outcome: approve}, far: {sum: pay.customer.n}}}
  customer:
    key: customer
    stale: 1s
    features: {spent: {sum: pay.cents, outcome: approve}, idle: {since_last: pay, outcome: approve}, n: {count: pay}}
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

func TestLimitOnAnotherEntityNamesTheOwner(t *testing.T) {
	const remedy = "entity: customer under decide.pay, and remove its stale"
	for decide, want := range map[string]string{
		"rules: [{name: r, when: customer.spent + cents > 1000, then: decline}]":            remedy,
		"rules: [{name: r, when: over, points: 5}]":                                         remedy,
		"rules: [{name: r, when: customer.idle < 60, then: decline}]":                       remedy,
		"{otherwise: decline, rules: [{name: r, when: customer.spent < 9, then: approve}]}": remedy,
		"rules: [{name: r, when: over || card.far > 3, then: decline}]":                     "then has the same gap",
		"rules: [{name: r, when: firm.declines > 3, then: decline}]":                        "",
		"rules: [{name: r, when: firm.far > 3, then: decline}]":                             "entity: firm under decide.pay",
		"rules: [{name: r, when: firm.spent + twice > 1000, then: decline}]":                "",
		"{entity: firm, rules: [{name: r, when: firm.far > 3, then: decline}]}":             "",
		"rules: [{name: r, when: over, then: decline, shadow: true}]":                       "",
		"rules: [{name: r, when: customer.n > 3, then: decline}]":                           "",
		"rules: [{name: r, when: cents > 9 && customer.spent == 0, then: review}]":          "",
	} {
		got := strings.Join(OfVersion(&pb.App{}, resolve(t, &pb.App{}, spendingLimit+decide)), "\n")
		if !strings.HasSuffix(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", decide, got, want)
		}
	}
}

func TestStoredMembersStay(t *testing.T) {
	app := &pb.App{Active: resolve(t, &pb.App{}, file).Version}
	declared := resolve(t, app, strings.Replace(file, "time: at}", "time: at, store: declared}", 1))
	if got := fmt.Sprint(OfVersion(app, declared)); !strings.Contains(got, "keep their undeclared members") {
		t.Errorf("got %s", got)
	}
}
