//go:build compat

package compat

import (
	"context"
	"fmt"
	"time"

	"github.com/granary-dev/granary/cmd/granary/fleet"
)

// appUpgrade adds an app to a rolling upgrade, with a client that asks for decisions throughout.
type appUpgrade struct {
	*checkout
	want object
	// stopClient returns the decisions that the client has received, in order.
	stopClient func() []any
}

func newAppUpgrade(c *cluster, old *release) *appUpgrade {
	n := c.nodes[0]
	u := &appUpgrade{checkout: newCheckout(c, old, n)}
	u.write(n)
	u.want = c.settled(func() object { return u.read(n) })

	ctx, cancel := context.WithCancel(c.t.Context())
	done := make(chan []any, 1)
	go func() { done <- u.runClient(ctx) }()
	u.stopClient = func() []any {
		cancel()
		return <-done
	}
	return u
}

const (
	liveCards = 2 * shards
	// Every liveFraudEvery-th payment is large, so the model declines it, and gets a chargeback.
	liveFraudEvery = 5
)

func livePayment(i int) string {
	cents := 1200
	if i%liveFraudEvery == 0 {
		cents += fraudCents
	}
	return payment(fmt.Sprint("live", i), historyPayments+3, fmt.Sprint("live", i%liveCards), "live", cents, "NO")
}

// runClient sends payments until ctx ends. It retries each through the nodes in turn, until the test ends.
func (u *appUpgrade) runClient(ctx context.Context) (decisions []any) {
	attempts := 0
	send := func(event, text string) object {
		for u.t.Context().Err() == nil {
			time.Sleep(100 * time.Millisecond)
			attempts++
			response, err := call(u.nodes[attempts%len(u.nodes)], appService+"SendEvents",
				object{"app": "checkout", "event": event, "events": []string{text}, "batchId": text})
			if err == nil {
				return response
			}
		}
		return nil
	}
	for i := 0; ctx.Err() == nil; i++ {
		decided, _ := send("payment", livePayment(i))["decisions"].([]any)
		decisions = append(decisions, decided...)
		if i%liveFraudEvery == 0 {
			send("chargeback", jsonText(object{"payment": fmt.Sprint("live", i)}))
		}
	}
	return decisions
}

// finish runs once the new versions are active. It checks that each decision was made once, and counted once.
func (u *appUpgrade) finish(n *fleet.Node) {
	u.t.Helper()
	u.awaitBackfill(n)
	u.expectNewForms(n)
	decisions := u.stopClient()
	var payments []string
	for i := range decisions {
		payments = append(payments, livePayment(i))
	}
	must(u.t, includesEach("retries of the client", u.send(n, "payment", payments...), decisions))
	stored := u.rows(n, "SELECT id FROM checkout_payment_decisions WHERE shop = 'live'")
	must(u.t, expect(len(stored) == len(decisions), "%d decisions are stored, want %d", len(stored), len(decisions)))
	u.awaitFeature(n, "shop", "live", "payments", len(decisions))
	u.awaitFeature(n, "shop", "live", "frauds", (len(decisions)+liveFraudEvery-1)/liveFraudEvery)
	u.t.Logf("the client's %d decisions are intact", len(decisions))
	u.expectAnswers(n, u.want)
	u.resume(n)
}
