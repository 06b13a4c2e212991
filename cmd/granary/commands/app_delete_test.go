package commands

import (
	"regexp"
	"testing"
)

func TestDeletionPrintsCommandsThatRemoveTheRest(t *testing.T) {
	run := startLimitApp(t)
	run("app apply - --wait", `app: site
events:
  login: {fields: {visitor: string, user: string}}
  note: {fields: {text: string}}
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
	commands := regexp.MustCompile(`run: granary (.*)`).FindAllStringSubmatch(run(erase, "", "exit 1"), -1)
	if len(commands) != 2 {
		t.Fatalf("got the commands %q", commands)
	}
	for _, command := range commands {
		run(command[1], "", "exit 0")
	}
	run(erase, "", "dead-letter topics of the subscriptions feed exit 0")
	run("app delete site user bob --with-owners --yes", "", "also deleted granary.entity/site/visitor/laptop")
}
