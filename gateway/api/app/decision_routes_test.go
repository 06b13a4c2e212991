package app_test

import (
	"fmt"
	"testing"

	"github.com/granary-dev/granary/test/testkit/testapp"
)

const guardedShop = `
app: shop
events:
  sale: {fields: {id: string, at: time, user: string, cents: int, till: int}, id: id, time: at}
entities:
  user: {key: user, features: {sales: {count: sale}}}
labels:
  fraud: {of: sale}
decide:
  sale: {rules: [{name: large, when: cents > 100, then: decline}]}
`

func serveGuardedShop(t *testing.T) (web, *testapp.Client) {
	t.Parallel()
	s, c := testapp.Serve(t)
	c.Apply(guardedShop)
	return web{t, s.Addr(), s.Conn}, c
}

func saleOf(id string, cents int) string {
	return fmt.Sprintf(`{"id":%q,"at":1700000000,"user":%[1]q,"cents":%d}`, id, cents)
}

// decidedSale returns the members of the decision on a user's first sale.
func decidedSale(id string, large bool) string {
	outcome := `"approve","rule":""`
	if large {
		outcome = `"decline","rule":"large","stopped":true,"matched":["large"]`
	}
	return fmt.Sprintf(`"id":%q,"outcome":%s,"scores":{},"features":{"user.sales":0},"contributions":[],"shadow":null,`+
		`"version":1`, id, outcome)
}

func TestDecisionsOverHTTP(t *testing.T) {
	w, _ := serveGuardedShop(t)
	a, large := saleOf("a", 500), decidedSale("a", true)
	w.expect("POST /preview/sale", a, 200, "{"+large+"}")
	w.expect(awaitedSales, a, 200, `{"accepted":1,"duplicates":0,`+large+"}")
	const again = `{"accepted":0,"duplicates":1,`
	w.expect(sales, "["+a+"]", 200, again+`"decisions":[{`+large+"}]}")
	w.expect(sales, a+"\n", 200, again+`"decisions":[{`+large+"}]}", "Content-Type", "application/x-ndjson")
	w.expect(sales+"?decisions=none&history=false", a, 200, stored(0, 1))
	w.expect(sales+"?history=true", a, 200, again+large+"}")
	w.expect(awaitedSales, saleOf("a", 1)+saleOf("b", 1), 409, `"decisions":[null,{`+decidedSale("b", false)+"}]")

	event := `{"specversion":"1.0","type":"t","source":"/s","id":"1","data":` + a + "}"
	w.expect(sales, event, 200, again+large+"}", "Content-Type", "application/cloudevents+json")
	w.expect(sales, "["+event+"]", 200, again+`"decisions":[{`+large+"}]}",
		"Content-Type", "application/cloudevents-batch+json")

	w.expect(sales+"?decisions=all", a, 400, `decisions: must be \"none\"`)
	w.expect(sales+"?history", a, 400, `history: must be \"true\"`)
}
