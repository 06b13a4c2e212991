package commands

import (
	"net/http"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/system/importlog"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/test/testkit/testapp"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

const undeclaredApp = `app: shop
events:
  pay: {fields: {id: string, card: {type: string, from: card.fp}, items: [{sku: string}]}, id: id}
  line: {each: pay.items}
  idle: {after: pay, wait: 1s, per: card}
  catalog: {fields: {item: string, stock: int}, replaces: true}
  home: {fields: {id: string}, id: id}
entities:
  card: {key: card, features: {n: {count: pay}}}
  item: {key: item, features: {stock: {last: catalog.stock}}}
labels: {fraud: {of: pay}}
decide: {pay: {rules: [{name: many, when: card.n > 9, then: review}]}}
rank: {home: {each: item, from: request, score: item.stock}}
sources: {hook: {events: pay}}
actors: {till: {file: till.star}}
`

func TestNoRouteStoresUndeclaredMembers(t *testing.T) {
	t.Parallel()
	server := testnode.Serve(t, node.ProcessOptions{
		Options: node.Options{Catalog: testapp.Catalog(importlog.Kind.MustDefine()), Shards: 2}})
	s := &session{t: t, dir: t.TempDir(), target: server.Addr()}
	pay := func(id string) string {
		return `{"id":"` + id + `","card":{"fp":"` + id + `","cvc":"SECRET"},"items":[{"sku":"s","note":"SECRET"}],` +
			`"by_` + id + `":{"SECRET":1},"SECRET@example.com":1}`
	}
	post := func(path, body string) {
		t.Helper()
		res, err := http.Post("http://"+s.target+path, "application/json", strings.NewReader(body))
		if err != nil || res.StatusCode >= http.StatusMultipleChoices {
			t.Fatal(path, res, err)
		}
		res.Body.Close()
	}
	s.save("app.yaml", undeclaredApp)
	s.save("till.star", "def ring(ctx):\n    ctx.send(\"pay\", "+pay("actor")+")\n")
	s.expect("app apply DIR/app.yaml", "", "applied version 1")
	s.expect("subscription create all --stream app.decisions/shop", "", "exit 0")
	s.expect("topic create pays", "", "exit 0")
	s.expect("subscription create feed --stream pays --app shop --event pay", "", "exit 0")

	post("/apps/shop/events/pay", pay("http"))
	post("/apps/shop/sources/hook", pay("hook"))
	s.expect("app send shop pay", pay("grpc"), "accepted 1")
	s.expect("topic publish pays", pay("feed")+"\n"+strings.Replace(pay("dead"), `"s"`, "{}", 1), "exit 0")
	s.expect("app call shop till/1 ring", "", "exit 0")
	s.expect("import app shop pay - --history", pay("file"), "*, by_file, card.*, items.* (undeclared;")
	s.expect("import app shop catalog -", "item,stock,Unit Cost\na,1,SECRET\n", "Unit Cost (undeclared;")
	s.expect("app send shop fraud_label", `{"id":"http","value":true,"reason":"SECRET"}`, "accepted 1")
	s.expect("app rank shop home -", `{"id":"h","items":["a"],"cookie":"SECRET"}`, "exit 0")

	for table, rows := range map[string]string{"pay": "6", "line": "6", "idle": "5", "catalog": "1", "home": "1",
		"fraud_label": "1"} {
		query := "SELECT count(*), sum(instr(_json, 'SECRET')) FROM shop_" + table
		awaitTexts(t, func() string { return s.granary("sql -o csv --target", query) }, "\n"+rows+",0")
	}
	s.expect("subscription create dead --stream feed.dead --from beginning", "", "exit 0")
	for line, want := range map[string]string{"consume all --max 5": "actor", "consume dead --max 1": "card"} {
		got := s.granary(line+" --target", "")
		if !strings.Contains(got, want) || strings.Contains(got, "SECRET") {
			t.Errorf("%s: got %s", line, got)
		}
	}
	s.await("app show shop", "catalog unit_cost\nfraud_label reason\nhome cookie\n"+
		"pay *, by_actor, by_feed, by_file, by_grpc, by_hook, by_http, card.*, card.cvc, items.*, items.note\n")

	s.save("app.yaml", strings.Replace(undeclaredApp, "id: string, card", "id: string, ip: string, card", 1))
	s.expect("app apply DIR/app.yaml", "", "the stored events have no values for pay.ip")
}
