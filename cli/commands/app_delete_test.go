package commands

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestDeletionPrintsCommandsThatRemoveTheRest(t *testing.T) {
	run := startLimitApp(t)
	run("app apply - --wait", `app: site
events:
  login: {fields: {visitor: string, user: string}}
  note: {fields: {text: string}, store: all}
entities:
  visitor: {key: visitor, features: {n: {count: login}}}
  user: {key: user, features: {n: {count: login}}}
`, "applied version 1")
	run("topic create logins", "", "exit 0")
	run("subscription create feed --stream logins --app site --event login", "", "exit 0")
	run("app send site login -", `{"visitor":"my phone","user":"ada"}`, "exit 0")
	run("app send site login -", `{"visitor":"laptop","user":"bob"}`, "exit 0")
	run("app send site note -", `{"text":"hello","user":"ada"}`, "exit 0")
	const erase = "app delete site user ada --yes"
	run(erase+" --with-owners --dry-run", "", "would also delete granary.entity/site/visitor/my phone")
	run(erase, "", "deleted user ada of site")
	for _, command := range printedCommands(t, run(erase, "", "exit 1"), "", 2) {
		run(command, "", "exit 0")
	}
	run(erase, "", "dead-letter topics of the subscriptions feed exit 0")
	run("app delete site user bob --with-owners --yes", "", "also deleted granary.entity/site/visitor/laptop")
}

func TestDeletionPrintsInvisibleCharactersOfAKeyForTheShell(t *testing.T) {
	run := startLimitApp(t)
	run("app apply - --wait", `app: site
events: {login: {fields: {visitor: string, user: string}}}
entities:
  visitor: {key: visitor, features: {n: {count: login}}}
  user: {key: user, features: {n: {count: login}}}
`, "applied version 1")
	run("app send site login -", `{"visitor":"my\u00a0phone","user":"ada"}`, "exit 0")
	run("app delete site user ada --yes", "", `run: granary app delete --yes site visitor "$(printf 'my\302\240phone')"`)
}

// printedCommands returns the commands of a report that start with a prefix, and wants a number of them.
func printedCommands(t *testing.T, report, prefix string, want int) (commands []string) {
	t.Helper()
	for _, match := range regexp.MustCompile(`run: granary (`+prefix+`.*)`).FindAllStringSubmatch(report, -1) {
		commands = append(commands, match[1])
	}
	if len(commands) != want {
		t.Fatalf("want %d commands %q in\n%s", want, prefix, report)
	}
	return commands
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
	for _, want := range []string{
		"also deleted granary.entity/store/visitor/phone erased 1 view event",
		"kept 1 click event in granary.entity/store/visitor/pc",
		"kept 1 refund event in granary.entity/store/_events/order/amy-1",
		"refund amy-r it has nothing else",
		"with their labels: 1 order event, 1 view event",
		"1 catalog event; the item is not ranked until you import the catalogue again",
	} {
		run(erase, "", want)
	}
	run("app delete store visitor pc --dry-run", "", "2 order events, 2 refund events, 1 view event")
	for _, command := range printedCommands(t, run(erase, "", "exit 1"), "app retract", 2) {
		run(command, "", "exit 0")
	}
	printedCommands(t, run(erase, "", "kept 1 refund event"), "app retract", 0)
	run("sql 'SELECT id FROM store_order' -o csv", "", `"id" "ben-1" exit 0`)
	run("sql 'SELECT id FROM store_refund' -o csv", "", `"id" "ben-r" exit 0`)
}

func TestDeletionNamesKeysAndIncompleteFeatures(t *testing.T) {
	run := startLimitApp(t)
	run("app apply - --wait", `app: mk
events: {pay: {fields: {card: string, customer: string, shop: string, email: string}}}
entities:
  card: {key: card, features: {n: {count: pay}}}
  customer: {key: customer, features: {n: {count: pay}}}
  pair: {key: [shop, customer], features: {n: {count: pay}}}
  mail: {key: email, features: {n: {count: pay}}}
  shop: {key: shop, features: {one: {first: pay.email}}}
`, "applied version 1")
	for _, name := range []string{"ada", "bob"} {
		run("app send mk pay - --wait",
			strings.ReplaceAll(`{"card":"WHO","customer":"WHO","shop":"s","email":"WHO@mail"}`, "WHO", name), "exit 0")
	}
	const erase = "app delete mk customer ada --yes"
	run(erase+" --with-owners --dry-run", "", "would keep mail ada@mail")
	run(erase, "", "kept pair s/ada")
	run("app delete mk card ada --yes", "", "where shop.one came from an erased event, it is now null")
	for _, command := range printedCommands(t, run(erase, "", "exit 1"), "app delete", 2) {
		run(command, "", "exit 0")
	}
	printedCommands(t, run(erase, "", "exit 0"), "", 0)
	run("sql 'SELECT key FROM mk_pair' -o csv", "", `"key" "s/bob" exit 0`)
	run("sql 'SELECT key FROM mk_mail' -o csv", "", `"key" "bob@mail" exit 0`)
	run("sql 'SELECT * FROM mk_shop'", "", "as in SELECT *, _incomplete")
	run("sql 'SELECT *, _incomplete FROM mk_shop'", "", "exit 0")
}
