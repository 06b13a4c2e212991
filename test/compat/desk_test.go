//go:build compat

package compat

import (
	"fmt"
	"strings"

	"github.com/granary-dev/granary/cli/fleet"
	"github.com/granary-dev/granary/test/testkit"
)

// desk does an operator's work on testdata/desk.yaml. Each round erases a buyer, changes the verdict on a case and
// rolls an edit back. It also authorizes a payment of the built-in kind account.
type desk struct {
	*cluster
	rounds   int
	review   any   // the name of the case
	verdicts []any // its history
}

func newDesk(c *cluster) *desk {
	d, n := &desk{cluster: c}, c.nodes[0]
	d.apply(n, 1000)
	d.order(n, "large", "regular", 2000)
	d.review = d.reviewOf(n, "desk", "large")
	d.round(n)
	return d
}

// apply sets the amount above which an order is reviewed, and returns the new version.
func (d *desk) apply(n *fleet.Node, threshold int) (version any) {
	source := strings.Replace(testdata(d.t, "desk.yaml"), "1000", fmt.Sprint(threshold), 1)
	return d.retry(n, appService+"ApplyApp", object{"source": source})["version"]
}

func (d *desk) order(n *fleet.Node, id, buyer string, cents int) {
	order := jsonText(object{"id": id, "shop": "s", "buyer": buyer, "cents": cents})
	d.retry(n, appService+"SendEvents",
		object{"app": "desk", "event": "order", "events": []string{order}, "waitAll": true})
}

func (d *desk) round(n *fleet.Node) {
	d.t.Helper()
	d.rounds++
	buyer := fmt.Sprint("erased-", d.rounds)
	d.order(n, fmt.Sprint("small-", d.rounds), buyer, 100)
	d.cli(n, "app", "delete", "desk", "buyer", buyer, "--yes")
	d.changeVerdict(n)
	d.editAndRollBack(n)
	testkit.SucceedsSoon(d.t, func() error { return d.authorize(n, d.rounds, 100) })
	d.check(n)
}

func (d *desk) changeVerdict(n *fleet.Node) {
	verdict, note := []string{"genuine", "fraud"}[d.rounds%2], fmt.Sprint("round ", d.rounds)
	seen := d.retry(n, reviewService+"GetCase", object{"name": d.review})["case"].(object)["revision"]
	d.retry(n, reviewService+"MarkCase",
		object{"name": d.review, "state": "STATE_" + strings.ToUpper(verdict), "note": note, "seenRevision": seen})
	d.verdicts = append(d.verdicts, object{"verdict": verdict, "note": note})
}

// editAndRollBack adds two versions. The second restores the one that was active before.
func (d *desk) editAndRollBack(n *fleet.Node) {
	edited := d.apply(n, 1000+d.rounds)
	d.retry(n, appService+"ApplyApp", object{"rollbackApp": "desk", "expectedVersion": edited})
}

func (d *desk) authorize(n *fleet.Node, round, cents int) error {
	_, err := d.tryCLI(n, "ask", "account/desk", "Authorize",
		jsonText(object{"transactionId": fmt.Sprint(round), "merchant": "m", "amountCents": cents}))
	return err
}

// check compares the results of all rounds, whichever release has stored them.
func (d *desk) check(n *fleet.Node) {
	d.t.Helper()
	const orders = "SELECT count(*) AS orders, group_concat(buyer) AS buyers FROM desk_order"
	must(d.t, includesEach(orders, d.rows(n, orders), []any{object{"orders": float64(d.rounds + 1), "buyers": "regular"}}))
	d.awaitFeature(n, "desk", "shop", "s", "orders", d.rounds+1)
	d.awaitResponse(n, reviewService+"GetCase", object{"name": d.review}, object{"verdicts": d.verdicts})

	history := []any{object{"restores": nil}}
	for round := range d.rounds {
		history = append(history, object{"restores": nil}, object{"restores": float64(2*round + 1)})
	}
	d.awaitResponse(n, appService+"GetApp", object{"app": "desk"}, object{"app": object{"history": history}})

	for round := 1; round <= d.rounds; round++ {
		testkit.SucceedsSoon(d.t, func() error {
			err := d.authorize(n, round, 200)
			return expect(strings.Contains(fmt.Sprint(err), "use a new transaction id"),
				"another amount under the id %d: %v", round, err)
		})
	}
}
