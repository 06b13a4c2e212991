//go:build compat

package compat

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/granary-dev/granary/cli/fleet"
	"github.com/granary-dev/granary/test/testkit"
)

// messaging uses a topic, a subscription, and views of the topic and of the built-in kind account, mostly by CLI.
type messaging struct {
	*cluster
	rounds   int
	consumed []string
}

const (
	accounts        = 2 * shards
	chargesPerRound = 20 // a fifth are large
	ordersPerRound  = 12
)

func newMessaging(c *cluster) *messaging {
	a, n := &messaging{cluster: c}, c.nodes[0]
	a.cli(n, "topic", "create", "orders")
	a.cli(n, "subscription", "create", "billing", "--stream=orders", "--from=beginning")
	a.cli(n, "view", "create", "large", "--from=beginning",
		"SELECT key, transaction_id FROM account_charged WHERE amount_cents > 50000")
	a.cli(n, "view", "create", "daily", "--from=beginning", "--window=24h", "--settle=100ms", "--idle=1h",
		"SELECT :window_start AS day, count(*) AS orders FROM orders")
	a.round(n)
	return a
}

// roundTime is an event time of a round. Each round has a day, and so a window of the view "daily".
func roundTime(round, minute int) string {
	return time.Date(2020, 1, 1+round, 0, minute, 0, 0, time.UTC).Format(time.RFC3339)
}

// round adds charges and orders, and consumes some orders.
func (a *messaging) round(n *fleet.Node) {
	a.t.Helper()
	a.rounds++
	var charges, orders []object
	for i := range chargesPerRound {
		id, cents := fmt.Sprint(a.rounds, "-", i), 1000+i
		if i%5 == 0 {
			cents += 90000
		}
		charge := event(fmt.Sprint("account/", i%accounts), "Charged", id,
			object{"transactionId": id, "merchant": fmt.Sprint(i % 3), "amountCents": cents})
		charge["time"] = roundTime(a.rounds, i)
		charges = append(charges, charge)
	}
	a.publish(n, charges...)
	for i := range ordersPerRound {
		orders = append(orders, object{"key": fmt.Sprint(i), "text": fmt.Sprint(a.rounds, "-", i),
			"headers": object{"event-time": roundTime(a.rounds, i)}})
	}
	a.retry(n, "granary.messaging.v1.TopicService/Publish",
		object{"topic": "orders", "batchId": fmt.Sprint(a.rounds), "messages": orders})
	a.consume(n, ordersPerRound/2)
}

// awaitViews waits until the views have counted all rounds once.
func (a *messaging) awaitViews(n *fleet.Node) {
	a.t.Helper()
	const rows = `SELECT count(*), count(DISTINCT data), (SELECT total(data ->> 'orders') FROM daily) FROM large`
	large := a.rounds * chargesPerRound / 5
	want := fmt.Sprintf("\n%d,%d,%d", large, large, (a.rounds-1)*ordersPerRound)
	testkit.SucceedsSoon(a.t, func() error {
		got, err := a.tryCLI(n, "sql", "-o=csv", rows)
		return expect(strings.HasSuffix(strings.TrimSuffix(got, ".0"), want), "views: %s, %v\nwant %s", got, err, want)
	})
}

func (a *messaging) consume(n *fleet.Node, count int) {
	out := a.cli(n, "consume", "billing", "--wait", testkit.Timeout.String(), fmt.Sprint("--max=", count))
	a.consumed = append(a.consumed, strings.Fields(out)...)
}

// drain consumes the remaining orders, and checks that each order was counted and acknowledged once.
func (a *messaging) drain(n *fleet.Node) {
	a.t.Helper()
	a.awaitViews(n)
	total := a.rounds * ordersPerRound
	a.consume(n, total-len(a.consumed))
	distinct := slices.Compact(slices.Sorted(slices.Values(a.consumed)))
	must(a.t, expect(len(distinct) == total, "consumed %v, want %d distinct orders", a.consumed, total))
	a.awaitResponse(n, "granary.messaging.v1.SubscriptionService/GetSubscription", object{"subscription": "billing"},
		object{"status": object{"lag": nil, "acked": fmt.Sprint(total)}})
}
