package commands

import (
	"testing"

	"github.com/granary-dev/granary/test/testkit/testapp"
)

func TestScriptAppliesAndThenLoadsANewList(t *testing.T) {
	t.Parallel()
	const common = `
app: pay
edition: 2
events: {payment: {fields: {card: string, cents: int}}}
decide: {payment: {rules: []}}
`
	const edited = common + `
lists: {double: {type: string}}
derive: {weight: "card in lists.double ? 2 * cents : cents"}
entities: {card: {key: card, features: {spent: {sum: payment.weight}}}}
`
	server, c := testapp.Serve(t)
	c.Apply(common + "entities: {card: {key: card, features: {n: {count: payment}}}}")
	c.Send("payment", `{"card":"c","cents":9}`)
	s := &session{t: t, dir: t.TempDir(), target: server.Addr()}
	s.expect("app apply - --wait", edited, "stays pending until you load or clear double")
	s.expect("app show pay", "", "waits for the rows of double")
	s.expect("app list pay double --add c", "", "1 row")
	s.expect("app apply - --wait", edited, "version 2 of pay is active")
	c.AwaitFeatures("card", "c", map[string]any{"spent": int64(18)})
}

func TestAddKeepsColumnsAndWarnsOfAnUnknownPin(t *testing.T) {
	t.Parallel()
	server, c := testapp.Serve(t)
	c.Apply(`
app: shop
events: {catalog: {fields: {item: string, stock: int}, replaces: true}, home: {fields: {user: string}}}
entities:
  user: {key: user, features: {visits: {count: home}}}
  item: {key: item, features: {stock: {last: catalog.stock}}}
lists: {top: {type: string, columns: {position: int, note: string}}}
rank: {home: {each: item, from: request, score: item.stock, pin: lists.top}}`)
	s := &session{t: t, dir: t.TempDir(), target: server.Addr()}
	s.expect(`app list shop top --add {"key":"tent","position":2}`, "", `no values for 1 key, such as "tent"`)
	s.expect(`app list shop top --add {"key":"tent","note":"sale"}`, "", "changed 1 row")
	s.expect("app list shop top", "", `{"note":"sale","position":2}`)
}
