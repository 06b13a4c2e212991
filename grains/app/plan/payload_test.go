package plan

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/spec"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	treesv1 "github.com/granary-dev/granary/proto/granary/trees/v1"
)

const bank = `app: bank
edition: 2
events:
  e:
    fields:
      sender: string
      receiver: string
      cents: {type: int, required: false}
      email: string
      tags: {type: [string], required: false}
      items: {type: [{sku: {type: string, from: product.id, required: true}, n: int}], required: false}
      lower: {type: string, value: email.lowerAscii()}
      domain: {type: string, value: "lower.split('@')[1]"}
      twice: {type: int, value: cents * 2}
entities:
  account:
    roles: {payer: sender, payee: receiver}
    features:
      sent: {sum: e.cents, as: payer}
      seen: {count: e}
      declines: {count: e, outcome: decline}
  domain: {key: domain, features: {marked: {count: e, rule: large}}}
decide:
  e:
    entity: payer
    rules:
      - {name: total, when: points >= 50, then: decline}
      - {name: large, when: cents > 100, points: 30}
      - {name: gift, when: "items.exists(i, i.sku == 'gift')", points: 20}
      - {name: tagged, when: "'new' in tags", points: 20, shadow: true}
`

func TestListAndComputedFields(t *testing.T) {
	e := compileText(t, bank).Event("e")
	for text, want := range map[string]string{
		`{"email":"A@X.io","domain":"ignored"}`:    "<nil> <nil> a@x.io x.io <nil>]",
		`{"email":"a@","cents":2}`:                 "a@ <nil> 4]",
		`{"tags":[" a ",null,"",1],"items":[]}`:    "[a 1] []",
		`{"items":[{"product":{"id":7},"n":"2"}]}`: "[map[n:2 sku:7]]",
		`{"tags":"a"}`:                  "tags: want a JSON array",
		`{"tags":["a",["b"]]}`:          "tags: element 1: want a string",
		`{"items":[1]}`:                 "items: element 0: want an object",
		`{"items":[{"n":1}]}`:           "items: element 0: sku: is required",
		`{"cents":9223372036854775807}`: "twice: overflows",
		`{"domain":"x"}`:                "no value for any field",
	} {
		got := fmt.Sprint(e.Check(text, time.Now()))
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func FuzzListFields(f *testing.F) {
	e := compileText(f, bank).Event("e")
	f.Add(`{"email":"a@b","tags":["a",1],"items":[{"product":{"id":"x"},"n":1},null]}`)
	f.Fuzz(func(t *testing.T, text string) {
		row, fault := e.Check(text, time.Now())
		decoded, _ := ConsumeValue(AppendValue(nil, []any(e.Read(text))))
		if fault == nil && !reflect.DeepEqual([]any(row), decoded) {
			t.Errorf("checked %v, but read %v", row, decoded)
		}
	})
}

func TestPoints(t *testing.T) {
	e := compileText(t, bank).Event("e")
	for text, want := range map[string]string{
		`{"cents":200,"items":[{"product":{"id":"gift"}}],"tags":[]}`: "decline 50 [] decline 50",
		`{"cents":200,"items":[],"tags":["new"]}`:                     "approve 30 [] decline 50",
		`{"cents":1}`: "approve 0 [gift tagged] approve 0",
	} {
		d := e.Decider.Decide(Input{Row: e.Widen(e.Read(text)), Precisions: make([]aggregate.Precision, len(e.Columns))})
		got := fmt.Sprintf("%s %d %v %s %d", d.Outcome, *d.Points, d.Failed, d.Shadow.Outcome, *d.Shadow.Points)
		if got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func TestHoldoutSparesThePointsOfModels(t *testing.T) {
	head, _, _ := strings.Cut(heldOut, "      - ")
	e := compileText(t, head+`      - {name: model, when: risk > 0.8, points: 1}
      - {name: limit, when: cents > 1000, points: 1}
      - {name: total, when: points > 0, then: decline}`).Event("e")
	in := Input{Models: []*pb.Model{{Trees: &treesv1.Ensemble{Bias: 0.9}}}}
	small, large := decideMany(e, 1, in), decideMany(e, 2000, in)
	if small["approve/ for 10 decline/total"] < 900 || large["decline/total stopped"] != 10_000 {
		t.Errorf("got %v below the limit, and %v above", small, large)
	}
}

func TestOnlyChangedDefinitionsAreBackfilled(t *testing.T) {
	app := &pb.App{Active: resolve(t, &pb.App{}, bank).Version, EventTypes: []string{"e"}, LastSeries: 4}
	for _, c := range [][3]string{
		{"lowerAscii", "upperAscii", "[domain.marked]"},
		{"email: string", "email: {type: string, from: mail}", "[domain.marked]"},
		{"as: payer", "as: payee", "[account.sent]"},
		{"payee: receiver", "payee: email", "[account.seen account.declines]"},
		{"outcome: decline", "outcome: approve", "[account.declines]"},
		{"payer", "debtor", "[]"},
	} {
		r := resolve(t, app, strings.ReplaceAll(bank, c[0], c[1]))
		if got := fmt.Sprint(r.Backfilled); got != c[2] {
			t.Errorf("%s: backfilled %s, want %s", c[1], got, c[2])
		}
	}
}

func TestKeyBecomesARole(t *testing.T) {
	const head = "app: a\nevents: {e: {fields: {a: string, b: string}}}\nentities: {account: "
	before := resolve(t, &pb.App{}, head+"{key: a, features: {n: {count: e}}}}")
	app := &pb.App{Active: before.Version, EventTypes: []string{"e"}, LastSeries: 1}
	r := resolve(t, app, head+"{roles: {payee: b, payer: a}, features: {n: {count: e, as: payer}}}}")
	if got := fmt.Sprint(r.Backfilled, r.Version.Owners[0].Entities); got != "[] [payer]" {
		t.Errorf("got the backfill and the owners %s", got)
	}
}

func TestMistakesInNewKeys(t *testing.T) {
	for _, c := range [][3]string{
		{"as: payer", "as: payor", `line 19, column 32: unknown role of account "payor"; did you mean "payer"?`},
		{"payee: receiver", "payee: recever", `did you mean "receiver"?`},
		{"payee: receiver", "payee: cents", "different types"},
		{"entity: payer", "entity: account", "choose one of them: payer, payee"},
		{"outcome: decline", "outcome: declined", `did you mean "decline"?`},
		{"rule: large", "rule: larg", `did you mean "large"?`},
		{"rule: large", "rule: tagged", "shadow rule"},
		{"[string]", "[strng]", `did you mean "string"?`},
		{"[string]", "[[string]]", "only a field can be a list"},
		{"i.sku", "i.skew", `"sku"`},
		{"e.cents", "e.tags", "but sum needs"},
		{"email.lowerAscii()", "domain", "not computed yet"},
		{"cents * 2", "email", "the value has the type string"},
		{"cents * 2", "payer.seen", "uses only fields"},
		{"cents > 100", "points > 1", "cannot use their total"},
		{"points: 30", "points: 30, then: review", "does not decide"},
	} {
		_, err := spec.Parse(strings.Replace(bank, c[0], c[1], 1))
		if !strings.Contains(fmt.Sprint(err), c[2]) {
			t.Errorf("%s: got %v, want %s", c[1], err, c[2])
		}
	}
}

// The event was checked by another version, or is in a backtest.
func TestOverflowInAComputedFieldIsNotAbsent(t *testing.T) {
	e := compileText(t, `app: a
events:
  e: {fields: {k: int, twice: {type: int, value: k * 2}, safe: {type: int, value: "has(twice) ? twice : 0"}}}
entities: {x: {key: k, features: {n: {count: e}}}}
decide:
  e: {rules: [{name: a, when: has(twice) && twice > 9, then: decline}, {name: b, when: safe > 9, then: decline}]}`).
		Event("e")
	for text, want := range map[string]string{`{"k":9223372036854775807}`: "[a b]", `{}`: "[]"} {
		in := Input{Row: e.Widen(e.Read(text)), Precisions: make([]aggregate.Precision, len(e.Columns))}
		e.DeriveWith(in.Row, in.Precisions, nil)
		if got := fmt.Sprint(e.Decider.Decide(in).Failed); got != want {
			t.Errorf("%s: the rules %s failed, want %s", text, got, want)
		}
	}
}

func TestColumnsKeepTheirIDs(t *testing.T) {
	const source = `app: a
events:
  e:
    fields: {a: string, raw: string, lower: {type: string, value: raw.lowerAscii()}, b: {type: string, value: lower},
      items: [{n: int}], total: {type: int, value: "items.map(i, i.n).sum()"}}
  login: {fields: {a: string, b: string}}
  reset: {fields: {a: string}}
entities:
  account:
    roles: {payer: a, payee: b}
    features: {seen: {count: e}, sent: {sum: e.total, as: payer}, resets: {count: reset}}
  user: {key: b, features: {logins: {count: login}}}`
	before := compileText(t, source)
	for _, c := range [][3]string{
		{"payer: a, payee: b", "payee: b, payer: a", "[] []"},
		{"n: int", "n: {type: int, from: [count, n]}", "[] [account.sent]"},
		{"lowerAscii", "upperAscii", "[lower b payer.seen payee.seen payee.sent payee.resets user.logins] [account.seen]"},
	} {
		text := strings.Replace(source, c[0], c[1], 1)
		var changed []string
		for _, column := range compileText(t, text).Event("e").Columns {
			if before.Event("e").ColumnByID(column.ID) < 0 {
				changed = append(changed, column.Name)
			}
		}
		r := resolve(t, &pb.App{Active: before.Version, EventTypes: []string{"e"}, LastSeries: 4}, text)
		if got := fmt.Sprint(changed, r.Backfilled); got != c[2] {
			t.Errorf("%s: the new columns and series are %s, want %s", c[1], got, c[2])
		}
	}
	keyed := strings.NewReplacer("roles: {payer: a, payee: b}", "key: a", ", as: payer", "").Replace(source)
	for _, name := range []string{"sent", "resets"} {
		old := spec.Find(compileText(t, keyed).Event("e").Columns, "account."+name)
		if spec.Find(before.Event("e").Columns, "payer."+name).ID != old.ID {
			t.Errorf("%s gets another id when its key becomes a role", name)
		}
	}
}

func TestMovedMemberOfAListIsReadAtOnce(t *testing.T) {
	v := compileText(t, bank)
	v.AlsoRead(compileText(t, strings.Replace(bank, "product.id", "[code, product.id]", 1)).Spec)
	if got := fmt.Sprint(v.Event("e").Read(`{"items":[{"code":"gift"}]}`)); !strings.Contains(got, "sku:gift") {
		t.Errorf("got %s", got)
	}
}

func TestRetryWithAListInAnotherSpelling(t *testing.T) {
	const stored = `{"tags":["a"],"items":[{"product":{"id":"x"},"n":1,"note":"y"}]}`
	e := compileText(t, bank).Event("e")
	for change, want := range map[[2]string]bool{
		{`"a"`, `" a "`}: true, {`"x"`, `"x "`}: true, {`"a"`, `"b"`}: false, {"1", "2"}: false, {`"y"`, `"z"`}: false,
	} {
		if e.Equal(stored, strings.Replace(stored, change[0], change[1], 1)) != want {
			t.Errorf("%v: want equal: %v", change, want)
		}
	}
}

func TestRoleWithAnotherTypeInOneEvent(t *testing.T) {
	_, err := spec.Parse(`app: a
events: {e: {fields: {a: string, b: string}}, refund: {fields: {a: string, b: int}}}
entities: {account: {roles: {payer: a, payee: b}, features: {n: {count: refund}}}}`)
	if !strings.Contains(fmt.Sprint(err), "the key of payee (b) has another type in refund") {
		t.Errorf("got %v", err)
	}
}
