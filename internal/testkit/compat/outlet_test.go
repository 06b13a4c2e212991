//go:build compat

package compat

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/granary-dev/granary/cmd/granary/fleet"
)

func TestTimerDirectory(t *testing.T) {
	eachDirectory(t, func(t *testing.T, old *release) {
		if !old.hasTimers() {
			t.Skip("the release has no timers, merged feeds, aliases, lines or synced copies")
		}
		c := startCluster(t, old, standalone)
		n := c.nodes[0]

		// The first round is sealed. The second stays in the log, with the timers and the feeds.
		o := newOutlet(c, n)
		c.compact(n)
		o.round(n)
		o.leavePending(n)
		c.stop(n, syscall.SIGKILL)
		c.verifyEveryTurn(n, o.rounds)

		c.start(n, current)
		c.awaitHealthy()
		o.finish(n)
		c.stop(n, syscall.SIGTERM)
		c.verifyEveryTurn(n, o.rounds)
	})
}

// outlet uses the app of testdata/outlet.yaml in rounds. Each round has an order of Ada on a day of its own, with two
// lines and an alias. By their aliases, it disputes the previous order and flags the next, and then syncs the copy.
type outlet struct {
	*cluster
	rounds  int
	copyDir string
}

const orderCents = 1000

// refundedOrders are named after their buyers, who have no other.
var refundedOrders = []struct {
	name         string
	cents, spent int
}{{"approved", orderCents, orderCents}, {"declined", 9 * orderCents, 0}, {"failed", orderCents, 0}}

// freedFeature needs release 0.8.0.
const freedFeature = "freed: {sum: refund.amount, outcome: approve, unless: failed}"

// outletFile gives the buyer a further feature, which may be empty.
func outletFile(t *testing.T, feature string) object {
	source, err := os.ReadFile("testdata/outlet.yaml")
	must(t, err)
	return object{"source": strings.Replace(string(source), "# FEATURE", feature, 1)}
}

// newOutlet applies the app, refunds orders of each outcome, and runs the first round.
func newOutlet(c *cluster, n *fleet.Node) *outlet {
	c.retry(n, appService+"ApplyApp", outletFile(c.t, ""))
	o := &outlet{cluster: c, copyDir: c.t.TempDir()}
	for _, order := range refundedOrders {
		o.send(n, "order", object{"id": order.name, "at": checkoutTime(0), "buyer": order.name, "cents": order.cents})
		o.update(n, order.name, "refunded", 0)
	}
	o.update(n, "failed", "failed", 1)
	o.round(n)
	return o
}

func (o *outlet) send(n *fleet.Node, event string, fields object) {
	o.t.Helper()
	o.sendTo(n, "outlet", event, []string{jsonText(fields)})
}

func (o *outlet) cli(n *fleet.Node, args ...string) {
	o.t.Helper()
	run(o.t, "", o.running[n].binary, append(args, "--target", n.API)...)
}

// update labels the order that has an id or an alias.
func (o *outlet) update(n *fleet.Node, charge, status string, hour int) {
	o.t.Helper()
	o.send(n, "update", object{"id": fmt.Sprint(charge, status, hour), "at": checkoutTime(hour), "charge": charge,
		"status": status, "cents": refundCents})
}

func outletOrder(round int) object {
	return object{"id": fmt.Sprint("o", round), "at": checkoutTime(24 * round), "buyer": "ada", "cents": orderCents,
		"items": []object{{"sku": "tent", "units": 1}, {"sku": "peg", "units": 8}}}
}

func (o *outlet) round(n *fleet.Node) {
	o.t.Helper()
	round, hour := o.rounds, 24*o.rounds+1
	o.send(n, "order", outletOrder(round))
	o.send(n, "charged", object{"order": fmt.Sprint("o", round), "charge": fmt.Sprint("ch", round)})
	if round > 0 {
		o.update(n, fmt.Sprint("ch", round-1), "disputed", hour)
	}
	o.update(n, fmt.Sprint("ch", round+1), "flagged", hour+24)
	o.rounds++
	o.check(n)
}

// check derives the expected answers from the number of rounds. It changes none of them.
func (o *outlet) check(n *fleet.Node) {
	o.t.Helper()
	for round := range o.rounds {
		o.send(n, "order", outletOrder(round)) // a retry must add no line
	}
	o.awaitOrders(n, o.rounds, o.rounds-1, o.rounds-1)
	for _, order := range refundedOrders {
		o.awaitRow(n, "buyer", order.name, order.spent, refundCents, 0, 0)
	}
	o.sync(n, len(refundedOrders)+o.rounds, o.rounds-1)
}

// finish continues the pending work after the upgrade, and then corrects what the old release has stored and synced.
func (o *outlet) finish(n *fleet.Node) {
	o.t.Helper()
	o.check(n)
	o.round(n)
	o.finishPending(n)

	o.cli(n, "app", "retract", "outlet", "order", "ch0", "--yes")
	o.awaitOrders(n, o.rounds-1, o.rounds-2, o.rounds-1)
	o.refundAgain(n)
	o.cli(n, "app", "delete", "outlet", "buyer", "declined", "--yes")
	o.sync(n, len(refundedOrders)+o.rounds-2, o.rounds-2)
}

// refundAgain adds freedFeature. It must count the old and the new refunds, but only those of the approved order.
func (o *outlet) refundAgain(n *fleet.Node) {
	o.t.Helper()
	o.retry(n, appService+"ApplyApp", outletFile(o.t, freedFeature))
	for _, order := range refundedOrders {
		freed := min(order.spent, refundCents)
		o.awaitRow(n, "buyer", order.name, order.spent, refundCents, 0, 0, freed)
		o.update(n, order.name, "refunded", 2)
		o.awaitRow(n, "buyer", order.name, order.spent, 2*refundCents, 0, 0, 2*freed)
	}
	o.update(n, "approved", "failed", 3)
	o.awaitRow(n, "buyer", "approved", 0, 2*refundCents, 0, 0, 0)
}

func (o *outlet) awaitOrders(n *fleet.Node, orders, frauds, flags int) {
	o.t.Helper()
	o.awaitRow(n, "buyer", "ada", orders*orderCents, 0, frauds, flags)
	o.awaitRow(n, "product", "peg", 8*orders)
}

func (o *outlet) awaitRow(n *fleet.Node, entity, key string, features ...int) {
	o.t.Helper()
	request := object{"app": "outlet", "entity": entity, "keys": []string{key}}
	o.awaitResponse(n, appService+"GetFeatures", request, object{"rows": []any{intRow(features...)}})
}

type copiedOrder struct {
	ID    string `parquet:"id,optional"`
	Fraud bool   `parquet:"_fraud,optional"`
}

// sync updates the copy, which must then have each stored order once, with its label.
func (o *outlet) sync(n *fleet.Node, orders, frauds int) {
	o.t.Helper()
	o.cli(n, "export", "outlet_order_decisions", "--to", o.copyDir, "--sync")
	days, err := filepath.Glob(filepath.Join(o.copyDir, "day=*", "*.parquet"))
	must(o.t, err)
	var got, want []copiedOrder
	for _, day := range days {
		rows, err := parquet.ReadFile[copiedOrder](day)
		must(o.t, err)
		got = append(got, rows...)
	}
	slices.SortFunc(got, func(a, b copiedOrder) int { return cmp.Compare(a.ID, b.ID) })

	const statement = "SELECT id, iif(_fraud, 'yes', 'no') AS fraud FROM outlet_order_decisions ORDER BY id"
	labelled := 0
	for _, row := range o.rowsBy(o.running[n], n, statement) {
		order := copiedOrder{row.(object)["id"].(string), row.(object)["fraud"] == "yes"}
		want = append(want, order)
		if order.Fraud {
			labelled++
		}
	}
	must(o.t, expect(len(want) == orders && labelled == frauds, "want %d orders and %d frauds: %v", orders, frauds, want))
	must(o.t, expect(slices.Equal(got, want), "the copy has %v, want %v", got, want))
}
