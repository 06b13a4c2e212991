package commands

import (
	"encoding/json"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"
)

const loginApp = `app: site
events:
  login: {fields: {visitor: string, user: string}}
  note: {fields: {text: string, author: string}}
entities:
  visitor: {key: visitor, features: {n: {count: login}}}
  user: {key: user, features: {n: {count: login}}}
decide: {login: {rules: [{name: many, when: user.n > 9, then: decline}]}}
`

func TestDeletionRemovesTheKeyFromOtherOwnersEvents(t *testing.T) {
	run := startLimitApp(t)
	run("app apply - --wait", loginApp, "applied version 1")
	run("app send site login - --wait", `{"visitor":"my phone","user":"ada"}`, "exit 0")
	run("app send site login - --wait", `{"visitor":"laptop","user":"bob"}`, "exit 0")
	const erase, logins = "app delete site user ada", "sql 'SELECT visitor, user FROM site_login ORDER BY 1' -o csv"
	run(erase+" --dry-run", "", "would delete user ada of site would remove the key from 1 login event exit 0")
	run(erase+" --dry-run --with-owners", "",
		"would also delete granary.entity/site/visitor/my phone would erase 1 login event exit 0")
	run(logins, "", `"laptop","bob" "my phone","ada" exit 0`)

	run(erase+" --yes", "", "deleted user ada of site removed the key from 1 login event exit 0")
	run(logins, "", `"laptop","bob" "my phone", exit 0`)
	run("app get site visitor 'my phone' -o json", "", `"n":1`)
	run(erase+" --yes", "", "user ada of site does not exist exit 0")

	run(erase+" --yes --with-owners", "", "also deleted granary.entity/site/visitor/my phone erased 1 login event exit 0")
	run(logins, "", `"visitor","user" "laptop","bob" exit 0`)
	run("sql 'SELECT key, n FROM site_visitor' -o csv", "", `"key","n" "laptop",1 exit 0`)
}

func TestDeletionAsJSON(t *testing.T) {
	run := startLimitApp(t)
	run("app apply - --wait", loginApp, "applied version 1")
	run("app send site login - --wait", `{"visitor":"phone","user":"ada"}`, "exit 0")
	run("app send site note - --wait", `{"text":"hello","author":"ada"}`, "exit 0")
	run("app block site user ada", "", "exit 0")
	var got, want map[string]any
	report := run("app delete site user ada --yes -o json", "", "exit 0")
	if err := json.NewDecoder(strings.NewReader(report)).Decode(&got); err != nil {
		t.Fatal(err)
	}
	const expected = `{"app": "site", "entity": "user", "key": "ada", "dryRun": false, "existed": true, "erased": {},
		"redacted": {"login": 1}, "owners": [], "dependents": [], "deletedActors": [], "records": 1, "incomplete": [],
		"mentions": 1, "spared": [], "lists": ["block_list"], "obstacles": []}`
	if err := json.Unmarshal([]byte(expected), &want); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %s, want %s (%v)", report, expected, err)
	}
}

func TestDeletionLiftsNoBlock(t *testing.T) {
	run := startLimitApp(t)
	run("app apply - --wait", loginApp, "applied version 1")
	const key = "'my\u00a0phone'"
	run("app block site visitor "+key, "", "exit 0")
	run("app delete site visitor "+key+" --yes", "", `run: granary app unlist site visitor "$(printf 'my\302\240phone')"`)

	run("app block site user ada", "", "exit 0")
	const erase = "app delete site user ada --yes"
	run(regexp.MustCompile(`run: granary (.*)`).FindStringSubmatch(run(erase, "", "kept its entry in"))[1], "", "exit 0")
	run(erase, "", "does not exist exit 0")
}

func TestDeletionOnASharedComputer(t *testing.T) {
	run := startLimitApp(t)
	template, err := os.ReadFile("../../examples/apps/store/app.yaml")
	if err != nil {
		t.Fatal(err)
	}
	run("app apply - --wait", strings.ReplaceAll(string(template), "required: true", "required: false"), "exit 0")
	send := func(event, json string) { run("app send store "+event+" - --wait", json, "exit 0") }
	send("catalog", `{"item":"tee","category":"tops","price":5,"stock":5}`)
	send("view", `{"visitor":"phone","user":"amy","item":"cap"}`)
	send("view", `{"visitor":"pc","user":"ben","item":"cap"}`)
	run(`app rank store home '{"id":"L","visitor":"pc","user":"amy","items":["tee"]}'`, "", "tee")
	send("click", `{"list":"L","visitor":"pc","item":"tee"}`)
	send("click", `{"list":"L","item":"tee"}`)
	for _, user := range []string{"amy", "ben"} {
		send("order", strings.ReplaceAll(`{"id":"WHO-1","visitor":"pc","user":"WHO","cents":5}`, "WHO", user))
		send("refund", strings.ReplaceAll(`{"id":"WHO-r","order":"WHO-1","cents":5}`, "WHO", user))
	}
	const erase = "app delete store user amy --with-owners --yes"
	run(erase, "", "deleted user amy of store also deleted granary.entity/store/visitor/phone "+
		"erased 2 click events, 1 home event, 1 order event, 1 refund event, 1 view event")
	run(erase, "", "user amy of store does not exist exit 0")
	for table, want := range map[string]string{
		"id FROM store_order": `"id" "ben-1"`, "id FROM store_refund": `"id" "ben-r"`, "user FROM store_view": `"user" "ben"`,
		"list FROM store_click": `"list"`, "id FROM store_home": `"id"`, "item FROM store_catalog": `"item" "tee"`,
		"key FROM store_visitor": `"key" "pc"`,
	} {
		run("sql 'SELECT "+table+"' -o csv", "", want+" exit 0")
	}
	run(`app rank store home '{"visitor":"pc","user":"ben","items":["tee"]}'`, "", "tee")
}

func TestDeletionOfDependentAndPersonalKeys(t *testing.T) {
	run := startLimitApp(t)
	run("app apply - --wait", `app: mk
events: {pay: {fields: {card: string, customer: string, shop: string, email: string}}}
entities:
  card: {key: card, features: {n: {count: pay}}}
  customer: {key: customer, features: {n: {count: pay}}}
  pair: {key: [shop, customer], features: {n: {count: pay}}}
  mail: {key: email, features: {n: {count: pay}}}
  shop: {key: shop, features: {one: {first: pay.email}, n: {count: pay}}}
`, "applied version 1")
	for _, name := range []string{"ada", "bob"} {
		run("app send mk pay - --wait",
			strings.ReplaceAll(`{"card":"WHO-card","customer":"WHO","shop":"s","email":"WHO@mail"}`, "WHO", name), "exit 0")
	}
	const erase = "app delete mk customer ada --yes"
	run(erase, "", "also deleted its keys of pair removed the key from 1 pay event exit 0")
	run("sql 'SELECT key FROM mk_pair' -o csv", "", `"key" "s/bob" exit 0`)
	run("sql 'SELECT key FROM mk_mail ORDER BY 1' -o csv", "", `"key" "ada@mail" "bob@mail" exit 0`)

	run(erase+" --with-owners --dry-run", "", "where shop.one came from an erased event, it would be null")
	run(erase+" --with-owners", "",
		"also deleted granary.entity/mk/card/ada-card also deleted granary.entity/mk/mail/ada@mail erased 1 pay event")
	run("sql 'SELECT key FROM mk_mail' -o csv", "", `"key" "bob@mail" exit 0`)
	run("sql 'SELECT * FROM mk_shop'", "", "as in SELECT *, _incomplete")
	run("sql 'SELECT one, n FROM mk_shop WHERE _incomplete IS NOT NULL' -o csv", "", `"one","n" ,2 exit 0`)
}
