package commands

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/granary-dev/granary/test/testkit"
)

const listeningApp = `app: site
edition: 2
events:
  order: {fields: {id: string, user: string, basket: string, items: [{sku: string}]}, id: id}
  line: {each: order.items}
  unpaid: {after: order, wait: 1s, per: user}
entities:
  user: {key: user, features: {n: {count: order}}}
  basket: {key: basket, features: {n: {count: order}}}
actors:
  clerk: {file: site.star}
  cart: {file: site.star, events: {order: basket}}
  stock: {file: site.star, events: {line: sku}}
  dunning: {file: site.star, events: {unpaid: user}}
`

const listeningScript = `
def place(ctx, order):
    ctx.send("order", order)
def on_order(ctx, event, decision):
    ctx.state["seen"] = True
def on_line(ctx, event, decision):
    reject("its history has the event anyway")
def on_unpaid(ctx, event, decision):
    ctx.state["seen"] = True
`

type listeningSite struct {
	*testing.T
	run func(line, stdin, want string) string
}

func startListeningSite(t *testing.T) listeningSite {
	s := listeningSite{t, startLimitApp(t)}
	s.apply(listeningApp)
	return s
}

func (s listeningSite) apply(source string) { s.applyWith(source, listeningScript) }

func (s listeningSite) applyWith(source, script string) {
	dir := s.TempDir()
	for name, text := range map[string]string{"site.yaml": source, "site.star": script} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			s.Fatal(err)
		}
	}
	s.run("app apply --wait --yes "+filepath.Join(dir, "site.yaml"), "", "applied version")
}

// placeOrder has a clerk send an order of ada's, and waits until its timer has reached an actor.
func (s listeningSite) placeOrder() {
	s.run("app call site clerk/eve place -",
		`{"order": {"id":"o1","user":"ada","basket":"-$(my) cart","items":[{"sku":"tea"}]}}`, "exit 0")
	s.run("app send site order -", `{"id":"o2","user":"bob","basket":"other","items":[{"sku":"jam"}]}`, "exit 0")
	testkit.Eventually(s, "the timer's event", func() bool {
		return strings.Contains(s.run("app actor site dunning/ada", "", ""), "seen")
	})
}

func TestRetractionNeedsCorrectedActors(t *testing.T) {
	s := startListeningSite(t)
	s.placeOrder()
	const retract = "app retract site order o1 --yes"
	s.run(retract, "", `would still count them: "cart/-$(my) cart", "clerk/eve", "dunning/ada", "stock/tea";`)
	s.run("app get site user ada -o json", "", `"n":1`)
	s.run(retract+" --actors-corrected", "", "retracted 1 event")
	s.run(retract+" -o json", "", `"clerk/eve"`)
	s.run("app actor site dunning/ada", "", "seen")
}

func TestUndoNeedsCorrectedActors(t *testing.T) {
	s := startListeningSite(t)
	s.apply(strings.Replace(listeningApp, "wait: 1s", "wait: 1d", 1))
	rows := "id,user,basket\n"
	for i := range 101 {
		rows += fmt.Sprintf("i%d,u%d,b%03[1]d\n", i, i%7)
	}
	const load = "import app site order -"
	s.run("import undo --yes "+importID.FindString(s.run(load+" --history", rows, "exit 0")), "", "retracted 101 events")
	undo := "import undo --yes " + importID.FindString(s.run(load, rows, "published 101 events"))
	s.run(undo, "", `"cart/b098", "cart/b099", and more`)
	s.run(load, rows, "already imported 101 events")
	s.run(undo+" --actors-corrected", "", "retracted 101 events exit 0")

	// The actors of an erased event are unknown.
	undo = "import undo --yes " + importID.FindString(s.run(load, "id,user,basket\nx,gone,b", "published 1 event"))
	s.run("app delete site user gone --yes", "", "deleted")
	s.run(undo, "", "any that had its deleted or expired events (1)")
}

func TestDeadLetterOfAnActorStopsARetraction(t *testing.T) {
	s := listeningSite{t, startLimitApp(t)}
	s.applyWith(strings.Replace(listeningApp, "wait: 1s", "wait: 1d", 1),
		strings.Replace(listeningScript, `ctx.state["seen"] = True`, `1 // len(event["basket"][1:])`, 1))
	const load, confirm = "import app site order -", " --yes --actors-corrected"
	undo := "import undo " + importID.FindString(s.run(load, "id,user,basket\no1,ada,b\no2,bob,b2", "published 2 events"))
	s.run("app retract site order o1"+confirm, "", `the actor "cart/b" has a dead letter`)
	s.run(undo+confirm, "", `the actor "cart/b" has a dead letter`)
	s.run("import ls", "", "finished")
	s.run("app retract site order o2"+confirm, "", "retracted 1 event")
	s.run("deadletter drop --all --yes granary.actor/site/", "", "exit 0")
	s.run(undo+confirm, "", "retracted 1 event (1 already retracted)")
}

func TestDeletionTakesOnlyTheActorsOfItsField(t *testing.T) {
	s := startListeningSite(t)
	s.placeOrder()
	s.run("app send site order -", `{"id":"o3","user":"bob","basket":"ada"}`, "exit 0")
	s.run("storage compact --wait", "", "exit 0")
	const erase = "app delete site user ada"
	s.run(erase+" --dry-run", "", "would also delete the actors dunning/ada would erase")
	s.run("app actor site dunning/ada", "", "seen")
	s.run(erase+" --yes -o json", "", `"deletedActors": [ "dunning/ada" ]`)
	s.run("app delete site dunning/ada --dry-run", "", "does not exist")
	for _, kept := range []string{"cart/ada", "'cart/-$(my) cart'", "dunning/bob"} {
		testkit.Eventually(t, kept, func() bool { return strings.Contains(s.run("app actor site "+kept, "", ""), "seen") })
	}
	s.run("app delete site dunning/bob --with-owners --yes", "", "--with-owners applies to entities")
}

const rememberingScript = `
def on_order(ctx, event, decision):
    ctx.state["buyer"] = event["user"]
def forget(ctx):
    ctx.state.pop("buyer")
def on_line(ctx, event, decision): pass
def on_unpaid(ctx, event, decision): pass
`

func TestDeletionFailsWhileAnActorHasTheKey(t *testing.T) {
	s := listeningSite{t, startLimitApp(t)}
	s.applyWith(strings.Replace(listeningApp, "wait: 1s", "wait: 1d", 1), rememberingScript)
	s.run("app send site order - --wait", `{"id":"o1","user":"ada","basket":"b1"}`, "exit 0")
	const erase, obstacle = "app delete site user ada", "the actor cart/b1 has the key in its state"
	s.run(erase+" --dry-run", "", obstacle)
	s.run(erase+" --dry-run", "", "1 place would keep user ada of site next: remove the key there first exit 1")
	s.run(erase+" --dry-run -o json", "", `"obstacles": [ "`+obstacle)
	s.run("app get site user ada -o json", "", `"n":1`)

	s.run(erase+" --yes", "", obstacle)
	s.run("app get site user ada -o json", "", `"n":0`)
	s.run(erase+" --yes", "", "reason: ERASURE_INCOMPLETE next: the same command with --dry-run shows what still keeps "+
		"the key exit 1")
	s.run("app actor site cart/b1", "", "ada")

	s.run("app call site cart/b1 forget", "", "exit 0")
	s.run(erase+" --yes", "", "exit 0")
	history := s.run("grain history granary.actor/site/cart/b1 -o json", "", "forget")
	if strings.Contains(history, "ada") {
		t.Errorf("the actor's history has the key:\n%s", history)
	}
}

const copyingScript = `
def on_order(ctx, event, decision):
    ctx.state["basket"] = event["basket"]
def befriend(ctx, who):
    ctx.state["friend"] = who
def on_line(ctx, event, decision): pass
def on_unpaid(ctx, event, decision): pass
`

func TestDeletionTellsTheKeyFromOtherValuesOfActors(t *testing.T) {
	s := listeningSite{t, startLimitApp(t)}
	s.applyWith(strings.Replace(listeningApp, "wait: 1s", "wait: 1d", 1), copyingScript)
	s.run("app send site order - --wait", `{"id":"o1","user":"4242","basket":"4242"}`, "exit 0")
	s.run("app delete site user 4242 --with-owners --yes", "", "exit 0")
	s.run("app actor site cart/4242 -o json", "", `"basket": "4242"`)
	s.run("app get site basket 4242 -o json", "", `"n":1`)

	s.run("app call site clerk/eve befriend -", `{"who":"adelheid"}`, "exit 0")
	s.run("app delete site user adelheid --yes", "", "the actor clerk/eve has the key in its state")
}
