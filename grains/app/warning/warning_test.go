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

func TestStoreWarnings(t *testing.T) {
	declared := strings.Replace(file, "time: at}", "time: at, store: declared}", 1)
	for _, c := range []struct{ before, after, want string }{
		{file, strings.Replace(file, "time: at}", "time: at, replaces: true}", 1), "a partial update clears"},
		{file, declared, "keep their undeclared members"},
		{declared, strings.Replace(declared, "ok: bool", "zip: int", 1), "e.zip reads a member"},
		{declared, strings.Replace(declared, "ok: bool", "fine: {type: bool, from: ok}", 1), ""},
	} {
		app := &pb.App{Active: resolve(t, &pb.App{}, c.before).Version}
		got := strings.Join(OfVersion(app, resolve(t, app, c.after)), "\n")
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestWarningsOfEditedSources(t *testing.T) {
	const file = `{app: a, events: {e: {fields: {k: int}}}, entities: {k: {key: k, features: {n: {count: e}}}},
sources: {hook: {verify: shopify, id: x, events: e}}}`
	for _, c := range []struct{ from, to, want string }{
		{"hook:", "shop:", "the source hook is removed"},
		{"verify: shopify, ", "", "from shopify to none"},
		{"id: x", "id: y", "the id of the source hook changes"},
		{"", "", ""},
	} {
		app := &pb.App{Active: resolve(t, &pb.App{}, file).Version}
		got := strings.Join(OfVersion(app, resolve(t, app, strings.Replace(file, c.from, c.to, 1))), "\n")
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", c.to, got, c.want)
		}
	}
}

func TestWarningsOfEditedAmounts(t *testing.T) {
	const file = `{app: a, edition: 2, entities: {k: {key: k, features: {n: {count: e}}}},
events: {e: {fields: {id: string, k: int}, id: id}, order: {fields: {ref: string, cents: int, FIELD}}},
labels: {paid: {of: e, by: order.ref, amount: order.AMOUNT}}}`
	source := func(field, amount string) string {
		return strings.NewReplacer("FIELD", field, "AMOUNT", amount).Replace(file)
	}
	app := &pb.App{Active: resolve(t, &pb.App{}, source("net: int", "cents")).Version}
	for field, want := range map[string]bool{
		"usd: double": true,
		`usd: {type: double, value: "cents / 100"}`: false,
		"usd: {type: double, from: [usd, net]}":     false,
	} {
		got := strings.Join(OfVersion(app, resolve(t, app, source(field, "usd"))), "\n")
		if strings.Contains(got, "the amount of paid is the new field order.usd") != want {
			t.Errorf("%s: got %q", field, got)
		}
	}
}

const labelled = file + `
labels: {bad: {of: e, otherwise: false}}
models: {risk: {learn: bad}}
decide: {e: {rules: []}}
`

func TestWarningsAboutLabels(t *testing.T) {
	app := &pb.App{Active: resolve(t, &pb.App{}, labelled).Version}
	for _, c := range []struct{ from, to, want string }{
		{"false}", "false, after: 1d}", ""},
		{"bad", "worse", "the values that were sent as bad_label do not count for worse"},
		{"of: e,", "of: e, by: e.user,", "the definition of bad changes, so risk is trained anew"},
	} {
		got := strings.Join(OfVersion(app, resolve(t, app, strings.ReplaceAll(labelled, c.from, c.to))), "\n")
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s to %s: got %q, want %q", c.from, c.to, got, c.want)
		}
	}
}

func TestWarningsAboutStoredEvents(t *testing.T) {
	app := &pb.App{Active: resolve(t, &pb.App{}, file).Version}
	for _, c := range []struct{ from, to, want string }{
		{"total:", "renamed:", ""},
		{"id: id,", "id: n,", "the id of e events changes"},
		{"key: user,", "key: id,", "the key of user changes"},
		{"user: string", "user: int", "the key of user changes in e events"},
		{"user: string", "user: {type: string, from: [login, user]}", ""},
		{"user: string", "user: {type: string, from: login}", "the key of user changes"},
		{"x: double", "x: {type: double, from: amount}", "write from: [amount, x]"},
		{"[user, n]", "[n, user]", "the key of pair changes"},
		{"  pair:", "  couple:", "the grains of pair stay"},
	} {
		got := strings.Join(OfVersion(app, resolve(t, app, strings.Replace(file, c.from, c.to, 1))), "\n")
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s to %s: got %q, want %q", c.from, c.to, got, c.want)
		}
	}
}

func TestGenerationsOfARankedEntity(t *testing.T) {
	const source = `
app: a
events:
  view: {fields: {item: string, sku: string}}
  buy: {fields: {item: {type: string, from: product}, sku: string}}
  home: {fields: {visitor: string, cart: [string]}}
entities:
  item: {key: item, features: {n: {count: view}}}
rank: {home: {each: item, from: request, score: item.n}}
`
	app := &pb.App{Active: resolve(t, &pb.App{}, source).Version}
	moved := "item: {type: string, from: code}"
	for _, c := range []struct {
		changes    []string
		generation uint32
		warning    string
	}{
		{[]string{"count: view", "count: buy"}, 0, ""},
		{[]string{"from: product", "from: code"}, 0, "the key of item changes in buy events"},
		{[]string{"item: string", moved, "from: product", "from: code"}, 1, "were old keys of item"},
	} {
		r := resolve(t, app, strings.NewReplacer(c.changes...).Replace(source))
		generation, warnings := spec.Find(r.Version.Spec.Entities, "item").Generation, strings.Join(OfVersion(app, r), "\n")
		if generation != c.generation || !strings.Contains(warnings, c.warning) || c.warning == "" && warnings != "" {
			t.Errorf("%q: generation %d with the warnings %q", c.changes, generation, warnings)
		}
	}
}

const bank = `app: bank
edition: 2
events:
  e:
    fields:
      {sender: string, receiver: string, cents: int, mail: string, domain: {type: string, value: mail.lowerAscii()}}
entities:
  account: {roles: {payer: sender, payee: receiver}, features: {declines: {count: e, outcome: decline}}}
  domain: {key: domain, features: {marked: {count: e, rule: large}}}
decide:
  e:
    entity: payer
    rules:
      - {name: large, when: cents > 100, then: decline}
      - {name: gift, when: cents == 0, points: 20}
      - {name: total, when: points >= 50, then: decline}
`

func TestWarningsOfRolesAndOutcomes(t *testing.T) {
	app := &pb.App{Active: resolve(t, &pb.App{}, bank).Version, EventTypes: []string{"e"}, LastSeries: 4}
	for _, c := range [][3]string{
		{"payer", "debtor", "[]"},
		{"payer: sender, payee: receiver", "payer: receiver, payee: sender", "[the owners of e events change"},
		{"lowerAscii", "upperAscii", "[the key of domain changes"},
		{"large", "big", "[domain.marked selects a rule or outcome"},
		{": decline", ": deny", "[account.declines selects a rule or outcome"},
		{"rule: large", "rule: gift", "[]"},
	} {
		got := fmt.Sprint(OfVersion(app, resolve(t, app, strings.ReplaceAll(bank, c[0], c[1]))))
		if !strings.HasPrefix(got, c[2]) {
			t.Errorf("%s: got %s, want %s", c[1], got, c[2])
		}
	}
}
