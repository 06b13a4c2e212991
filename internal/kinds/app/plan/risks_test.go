package plan

import (
	"strings"
	"testing"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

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
		got := strings.Join(Warnings(&pb.App{}, resolve(t, &pb.App{}, spendingLimit+decide)), "\n")
		if !strings.HasSuffix(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", decide, got, want)
		}
	}
}

// specWithRules takes rules as a letter and a threshold, such as "a1 b2", and optionally "/OTHERWISE".
func specWithRules(text string) *appv1.Spec {
	rules, otherwise, _ := strings.Cut(text, "/")
	d := &appv1.DecideSpec{Name: "e", Otherwise: "approve" + otherwise}
	for r := range strings.FieldsSeq(rules) {
		d.Rules = append(d.Rules, &appv1.RuleSpec{Name: r[:1], When: r[1:], Then: "decline"})
	}
	return &appv1.Spec{Decide: []*appv1.DecideSpec{d}}
}

func TestUndoneNamesOnlyLostChanges(t *testing.T) {
	for name, c := range map[string]struct{ before, after, newest, file, want string }{
		"added rule dropped":    {"a1", "a1 b1", "a1 b1", "a2", "rule e.b"},
		"added rule kept":       {"a1", "a1 b1", "a1 b1", "c1 a2 b1", ""},
		"added rule edited":     {"a1", "a1 b1", "a1 b1", "a1 b2", "rule e.b"},
		"already dropped":       {"a1", "a1 b1", "a1", "a2", ""},
		"edit reverted":         {"a1", "a2", "a2 b1", "a1 b1", "rule e.a"},
		"edit overwritten":      {"a1", "a2", "a2", "a3", "rule e.a"},
		"removed rule restored": {"a1 b1", "a1", "a1", "a1 b1", "rule e.b"},
		"order reverted":        {"a1 b1", "b1 a1", "b1 a1", "a1 b1 c1", "rule order of e"},
		"default reverted":      {"a1", "a1/x", "a1/x", "a1 b1", "decide e"},
	} {
		got := Undone(specWithRules(c.before), specWithRules(c.after), specWithRules(c.newest), specWithRules(c.file))
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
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
		got := strings.Join(Warnings(app, resolve(t, app, c.after)), "\n")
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
		got := strings.Join(Warnings(app, resolve(t, app, strings.Replace(file, c.from, c.to, 1))), "\n")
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
		got := strings.Join(Warnings(app, resolve(t, app, source(field, "usd"))), "\n")
		if strings.Contains(got, "the amount of paid is the new field order.usd") != want {
			t.Errorf("%s: got %q", field, got)
		}
	}
}
