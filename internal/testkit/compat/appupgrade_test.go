//go:build compat

package compat

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/granary-dev/granary/cmd/granary/fleet"
	"github.com/granary-dev/granary/internal/base/retry"
)

// appUpgrade adds an app to a rolling upgrade, with a client that asks for decisions throughout.
type appUpgrade struct {
	*checkout
	want object
	// stopClient returns the decisions that the client has received, in order.
	stopClient func() []any
	attempts   atomic.Int64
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
	// The first payment of a burst is large, so the model declines it. It also gets a chargeback.
	liveBurst = 5
	// One case in explainEvery is read, counting from the last.
	explainEvery = 7
)

func liveChargeback(i int) string { return jsonText(object{"payment": fmt.Sprint("live", i)}) }

func livePayment(i int) string {
	cents := 1200
	if i%liveBurst == 0 {
		cents += fraudCents
	}
	return payment(fmt.Sprint("live", i), historyPayments+3, fmt.Sprint("live", i%liveCards), "live", cents, "NO")
}

func livePayments(first, count int) (payments []string) {
	for i := range count {
		payments = append(payments, livePayment(first+i))
	}
	return payments
}

// runClient sends bursts of concurrent payments, each with one chargeback, until ctx ends.
func (u *appUpgrade) runClient(ctx context.Context) (decisions []any) {
	for first := 0; ctx.Err() == nil; first += liveBurst {
		var calls sync.WaitGroup
		decided := make([][]any, liveBurst)
		for i := range decided {
			calls.Go(func() { decided[i], _ = u.sendLive("payment", livePayment(first+i))["decisions"].([]any) })
		}
		calls.Wait()
		decisions = append(decisions, slices.Concat(decided...)...)
		u.sendLive("chargeback", liveChargeback(first))
	}
	return decisions
}

// sendLive retries an event through the nodes in turn, until the test ends.
func (u *appUpgrade) sendLive(event, text string) object {
	for retry.Sleep(u.t.Context(), 250*time.Millisecond) {
		response, err := call(u.nodes[int(u.attempts.Add(1))%len(u.nodes)], appService+"SendEvents",
			object{"app": "checkout", "event": event, "events": []string{text}, "batchId": text})
		if err == nil {
			return response
		}
	}
	return nil
}

// payUntilIndexed continues the client's payments until the trainer samples only some. The cases of the others have
// only the position of their record.
func (u *appUpgrade) payUntilIndexed(n *fleet.Node, decisions []any) []any {
	u.t.Helper()
	for range 50 {
		first := len(decisions)
		decisions = append(decisions, u.send(n, "payment", livePayments(first, 200)...)...)
		request := object{"grain": "granary.entity/checkout/card/live1", "format": "STATE_FORMAT_JSON", "newest_first": true}
		if strings.Count(jsonText(u.retry(n, "GrainService/History", request)), `"indexed":true`) >= explainEvery {
			return decisions
		}
	}
	u.t.Fatalf("no case is indexed after %d payments", len(decisions))
	return nil
}

// expectCases explains some decisions, also from indexed cases, and then labels all that have no label yet.
func (u *appUpgrade) expectCases(n *fleet.Node, decisions []any) {
	u.t.Helper()
	ofClient := len(decisions)
	decisions = u.payUntilIndexed(n, decisions)
	labelled := func(i int) bool { return i < ofClient && i%liveBurst == 0 }
	for i := len(decisions) - 1; i >= 0; i -= explainEvery {
		id := fmt.Sprint("live", i)
		got := u.retry(n, appService+"ExplainDecision", object{"app": "checkout", "id": id})
		must(u.t, includesEach(id, got, object{"decision": decisions[i], "json": livePayment(i)}))
		must(u.t, expect((got["labels"] != nil) == labelled(i), "labels of %s: %v", id, got["labels"]))
	}
	var chargebacks []string
	for i := range decisions {
		if !labelled(i) {
			chargebacks = append(chargebacks, liveChargeback(i))
		}
	}
	u.send(n, "chargeback", chargebacks...)
	u.awaitFeature(n, "shop", "live", "frauds", len(decisions))
}

// finish runs once the new versions are active.
func (u *appUpgrade) finish(n *fleet.Node) {
	u.t.Helper()
	u.awaitBackfill(n)
	u.expectNewForms(n)
	decisions := u.expectLedger(n)
	u.resume(n)
	u.expectCases(n, decisions) // last, because its labels change the model
}

// expectLedger stops the client, and checks that each decision was made once, and counted once.
func (u *appUpgrade) expectLedger(n *fleet.Node) (decisions []any) {
	u.t.Helper()
	decisions = u.stopClient()
	payments := livePayments(0, len(decisions))
	must(u.t, includesEach("retries of the client", u.send(n, "payment", payments...), decisions))
	stored := u.rows(n, "SELECT id FROM checkout_payment_decisions WHERE shop = 'live'")
	must(u.t, expect(len(stored) == len(decisions), "%d decisions are stored, want %d", len(stored), len(decisions)))
	u.awaitFeature(n, "shop", "live", "payments", len(decisions))
	u.awaitFeature(n, "shop", "live", "frauds", len(decisions)/liveBurst)
	u.t.Logf("the client's %d decisions are intact", len(decisions))
	u.expectAnswers(n, u.want)
	return decisions
}
