package warning

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const shop = `app: shop
edition: 2
events:
  pay: {fields: {id: string, card: {type: string, required: true}, device: string, cents: int}, id: id}
  login: {fields: {user: string, n: int}}
  order: {fields: {ref: string, net: int}}
  idle: {after: login, wait: 1h, per: user}
labels:
  fraud: {of: pay, otherwise: false}
  paid: {of: pay, by: order.ref, amount: order.net}
sources: {hook: {verify: shopify, id: x, events: login}}
entities:
  card:
    key: card
    features:
      bad: {count: fraud}
      spent: {sum: pay.cents, over: 1d}
      hits: {count: pay, rule: limit}
      unused: {max: pay.cents}
  device: {key: device, features: {n: {count: pay}}}
  user: {key: user, features: {logins: {count: login}}}
decide: {pay: {rules: [{name: limit, when: card.spent + cents > 1000 || card.bad > 0, then: decline}]}}
`

// stored returns the state of an app whose only version is a file.
func stored(t *testing.T, source string) *pb.App {
	t.Helper()
	v := resolve(t, &pb.App{}, source).Version
	return &pb.App{Active: v, EventTypes: spec.Names(v.Spec.Events), LastSeries: uint32(len(v.Series)), Changed: v.Applied}
}

func compile(t *testing.T, v *pb.Version) *plan.Version {
	t.Helper()
	compiled, err := plan.Compile(v)
	if err != nil {
		t.Fatal(err)
	}
	return compiled
}

func edited(t *testing.T, app *pb.App, source string, edits ...string) *plan.Version {
	t.Helper()
	for i := 0; i < len(edits); i += 2 {
		if !strings.Contains(source, edits[i]) {
			t.Fatalf("the file lacks %q", edits[i])
		}
	}
	return compile(t, resolve(t, app, strings.NewReplacer(edits...).Replace(source)).Version)
}

func TestOrdinaryEditsHaveNoHarms(t *testing.T) {
	app := stored(t, shop)
	for _, edits := range [][]string{
		{},
		{"1000", "500"},
		{"over: 1d", "over: 7d"},
		{"      unused: {max: pay.cents}\n", ""},
		{"spent", "total"},
		{"decline}", "review}, {name: big, when: cents > 9, then: decline}"},
		{"cents: int", "cents: int, tip: int", "unused: {", "tips: {sum: pay.tip}\n      unused: {",
			"card.bad > 0", "card.tips > 9"},
		{"cents: int", "amount: {type: int, from: [amount, cents]}", "cents", "amount"},
		{"user: string", "user: {type: string, from: [login, user]}"},
		{"  device: {key: device, features: {n: {count: pay}}}\n", ""}, // every payment has its card
		{"wait: 1h", "wait: 2h"},
		{"net: int", `net: int, usd: {type: double, value: "net / 100"}`, "order.net", "order.usd"},
	} {
		if got := Harms(app, edited(t, app, shop, edits...)); len(got) > 0 {
			t.Errorf("%q: got %q", edits, got)
		}
	}
}

func TestHarmsOfEdits(t *testing.T) {
	app := stored(t, shop)
	for want, edits := range map[string][]string{
		`the new outcome "hold"`:                  {"decline}", "decline}, {name: big, when: cents > 9, then: hold}"},
		"pay events are no longer decided":        {"decide: {", "# {", "      hits: {count: pay, rule: limit}\n", ""},
		"sent as fraud_label do not count":        {"fraud", "chargeback"},
		"may lack the label chargeback":           {"fraud", "chargeback"},
		"card.spent starts again":                 {"cents", "amount"},
		"card.total starts again":                 {"cents", "amount", "spent", "total"},
		"may lack the rule cap":                   {"limit", "cap"},
		"may lack the type signin":                {"login:", "signin:", ": login", ": signin"},
		"the amount of paid is the new field":     {"net: int", "net: int, usd: int", "order.net", "order.usd"},
		"the id of pay events changes":            {"id: id", "id: device"},
		"write from: [amount, cents]":             {"cents: int", "cents: {type: int, from: amount}"},
		"the owners of pay events change":         {"id: id", "id: id, owner: device"},
		"the key of device changes:":              {"key: device", "key: id"},
		"the key of user changes in login events": {"user: string", "user: int"},
		"each device that has been idle for 60d":  {"key: device", "key: device, ttl: 60d"},
		"the source hook is removed":              {"hook:", "shop:"},
		"verify of the source hook changes":       {"verify: shopify, ", ""},
		"the id of the source hook changes":       {"id: x", "id: y"},
		"the pending idle timers":                 {"idle:", "away:"},
	} {
		if got := fmt.Sprint(Harms(app, edited(t, app, shop, edits...))); !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %q", edits, got, want)
		}
	}
}

func TestHarmsOfTimesAndStops(t *testing.T) {
	const source = `app: a
events:
  pay: {fields: {card: string, at: time, cents: int}, time: at}
  idle: {after: pay, wait: 1h, per: card}
entities: {card: {key: card, features: {spent: {sum: pay.cents, over: 1d}}}}
decide: {pay: {rules: [{name: limit, when: card.spent > 9, then: decline}]}}`
	app := stored(t, source)
	for _, c := range [][]string{
		{"give ts from: [ts, at]", "at: time", "ts: time", "time: at", "time: ts"},
		{"give ts from: [ts, at]", "at: time", "at: time, ts: time", "time: at", "time: ts"},
		{"keep time: at", ", time: at", ""},
		{"", "at: time", "ts: {type: time, from: [ts, at]}", "time: at", "time: ts"},
		{"no live rule stops pay", "{name: limit, when: card.spent > 9, then: decline}", ""},
		{"no live rule stops pay", "decline", "decline, shadow: true"},
		{"no live rule stops pay", "decline", "review"},
		{"", "> 9, then: decline}]", "<= 9, then: approve}], otherwise: decline"},
	} {
		got := Harms(app, edited(t, app, source, c[1:]...))
		if len(got) != min(1, len(c[0])) || !strings.Contains(fmt.Sprint(got), c[0]) {
			t.Errorf("%q: got %q, want %q", c[1:], got, c[0])
		}
	}
}

func TestHarmsOfThePendingVersionWereConfirmed(t *testing.T) {
	app := stored(t, shop)
	app.Pending = edited(t, app, shop, "cents", "amount").Version
	if got := Harms(app, edited(t, app, shop, "cents", "amount", "1000", "500")); len(got) > 0 {
		t.Errorf("got %q", got)
	}
}

func TestHarmsOfCataloguesAndRankings(t *testing.T) {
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
	app := stored(t, source)
	for want, edits := range map[string][]string{
		"the key of item changes in buy events": {"from: product", "from: code"},
		"were old keys of item": {"item: string", "item: {type: string, from: code}", "from: product",
			"from: code"},
		"no longer ranked":        {"rank: {", "# {"},
		"a partial update clears": {"product}, sku: string}", "product}, sku: string}, id: item, replaces: true"},
	} {
		if got := fmt.Sprint(Harms(app, edited(t, app, source, edits...))); !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %q", edits, got, want)
		}
	}
}

func TestMistakes(t *testing.T) {
	const timed = `app: a
events: {login: {fields: {user: string}, owner: user}, idle: {after: login, wait: 1h, per: user}}
entities: {user: {key: user, features: {n: {count: login, session: 1h}}}}
decide: {idle: {rules: [{name: r, when: user.n > 1, then: review}]}}`
	const ranked = `app: a
events: {home: {fields: {id: string}, id: id}, buy: {fields: {list: string, item: string, cents: int}}}
entities: {item: {key: item, features: {n: {count: buy}}}}
labels: {bought: {of: home, by: buy.list, amount: buy.cents}}
rank: {home: {each: item, from: request, score: item.n}}`
	for _, c := range [][]string{
		{timed, ""},
		{timed, "", "session: 1h", "session: 5m", "user.n > 1", "user == 'a'"},
		{timed, "its session is shorter than wait", "session: 1h", "session: 5m"},
		{timed, "make the ttl of user longer", "{count: login, session: 1h}}", "{count: login}}, ttl: 1h"},
		{ranked, ""},
		{ranked, "several currencies", "cents: int", "cents: int, currency: string"},
	} {
		got := strings.Join(Mistakes(edited(t, &pb.App{}, c[0], c[2:]...)), "\n")
		if !strings.Contains(got, c[1]) || c[1] == "" && got != "" {
			t.Errorf("%q: got %q, want %q", c[2:], got, c[1])
		}
	}
}

func TestNewMeaningIsListedWithItsCounts(t *testing.T) {
	const source = `app: a
edition: 2
events: {pay: {fields: {card: string, note: string, cents: int}, id: note}}
entities: {card: {key: card, features: {spent: {sum: pay.cents}}}}
derive: {half: cents / 2}
labels: {bad: {of: pay, otherwise: false}}`
	version := func(edit func(*appv1.Spec)) *plan.Version {
		s, err := spec.Parse(source)
		if err != nil {
			t.Fatal(err)
		}
		edit(s)
		return compile(t, plan.Resolve(&pb.App{}, s, 1).Version)
	}
	current := version(func(*appv1.Spec) {})
	released := version(func(s *appv1.Spec) { s.Defaults = 0 })
	first := version(func(s *appv1.Spec) { s.Defaults, s.Edition, s.Derived[0].Expression = 0, 0, "cents / 2" })
	unripe := version(func(s *appv1.Spec) { s.Defaults, s.Labels[0].OtherwiseFalse = 0, false })
	strict := version(func(s *appv1.Spec) {
		card, cents := s.Events[0].Fields[0], s.Events[0].Fields[2]
		card.Required, card.RequiredBy, cents.SummedBy = true, "limit", "limit"
	})
	tidy := []Stored{{JSON: `{"card":"a","cents":1}`}, {JSON: `{"card":"a","cents":-1}`, History: true}}
	untidy := append([]Stored{{JSON: `{"card":" ","cents":-1}`}, {JSON: `{"cents":1}`}}, tidy...)
	const required = "pay.card becomes required, because the rule limit reads it; "
	const unsigned = "pay.cents may no longer be negative without signed: true, because the rule limit sums it; "
	const none = "this would have refused 0 of 2 recent events"
	const sums = "a sum of no events becomes 0 instead of null, in card.spent"
	const divides = "in the derive half, dividing integers no longer truncates, so 1 / 2 becomes 0.5 instead of 0"
	for name, c := range map[string]struct {
		before, after *plan.Version
		sample        []Stored
		want          []string
	}{
		"defaults that change nothing": {released, current, untidy, nil},
		"new defaults":                 {released, strict, tidy, []string{required + none, unsigned + none}},
		"a rule that refuses nothing":  {current, strict, tidy, nil},
		"a rule that refuses": {current, strict, untidy, []string{required + "this would have refused 2 of 4 recent events",
			unsigned + "this would have refused 1 of 4 recent events"}},
		"no history": {current, strict, nil, []string{required + "the recent events could not be read",
			unsigned + "the recent events could not be read"}},
		"a label": {unripe, current, tidy,
			[]string{"with the new defaults, the label bad is read as {of: pay, otherwise: false}"}},
		"edition 1": {first, current, untidy, []string{sums, divides,
			"pay.card is trimmed, and is absent if it is empty; this would have changed 1 of 4 recent events"}},
	} {
		harms, _ := OfMeaning(c.before, c.after, func(string) ([]Stored, error) {
			if c.sample == nil {
				return nil, errors.New("unavailable")
			}
			return c.sample, nil
		})
		if got, want := strings.Join(harms, "\n"), strings.Join(c.want, "\n"); got != want {
			t.Errorf("%s: got\n%s\nwant\n%s", name, got, want)
		}
	}
}
