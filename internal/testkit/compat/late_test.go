//go:build compat

package compat

import (
	"fmt"
	"testing"
)

const lateApp = `
app: late
events: {payment: {fields: {id: string, at: time, card: string, shop: string, cents: int}, id: id, time: at}}
entities:
  card: {key: card, features: {payments: {count: payment}}}
  shop: {key: shop, features: {payments: {count: payment}}}
decide: {payment: {entity: card, rules: [{name: large, when: cents > 99, then: review}]}}`

// A shop's state cannot count the payments before one that is over a day late. The working tree must correct that count
// in the training set, and leave the journaled decision as it was.
func TestLateEvents(t *testing.T) {
	eachDirectory(t, func(t *testing.T, old *release) {
		if !old.hasApps() {
			t.Skip("the release has no apps")
		}
		c := startCluster(t, old, standalone)
		n := c.nodes[0]
		pay := func(id string, hour int, history bool) {
			c.retry(n, appService+"SendEvents", object{"app": "late", "event": "payment", "history": history,
				"events": []string{payment(id, hour, id, "shop", 1, "NO")}, "waitAll": true})
		}
		read := func(table, id string) any {
			const statement = "SELECT shop_payments, _incomplete FROM late_payment_%s WHERE id = '%s'"
			return c.rowsBy(old, n, fmt.Sprintf(statement, table, id))[0]
		}
		exact := func(count float64) any { return object{"shop_payments": count, "_incomplete": nil} }

		c.retry(n, appService+"ApplyApp", object{"source": lateApp})
		for hour := 0; hour < 200; hour += 10 {
			pay(fmt.Sprint(hour), hour, false)
		}
		pay("history", 25, true) // follows the hours 0, 10 and 20
		pay("live", 26, false)
		history, live := read("decisions", "history"), read("decisions", "live")
		must(t, expect(!includes(history, exact(3)), "the old release has left nothing to correct: %v", history))

		c.replace(n, current)
		must(t, includesEach("decision on history", read("decisions", "history"), history))
		must(t, includesEach("live decision", read("decisions", "live"), live))
		must(t, includesEach("features of history", read("features", "history"), exact(3)))

		// A row that is marked as live keeps what its decision saw. 0.3.0 lacks the mark, and 0.6.0 sees the exact count.
		want := exact(4)
		if old.atLeast("0.4.0") && !old.atLeast("0.6.0") {
			want = live
		}
		must(t, includesEach("live features", read("features", "live"), want))

		pay("upgraded", 27, false)
		must(t, includesEach("decision after the upgrade", read("decisions", "upgraded"), exact(5)))
		c.stopAndVerify()
	})
}
