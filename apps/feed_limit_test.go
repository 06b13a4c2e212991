package apps_test

import (
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/messaging/ordered"
)

const (
	tenPerShop = `
app: a
edition: 2
events: {pay: {fields: {card: string, shop: string}, owner: card}}
entities:
  card: {key: card, features: {n: {count: pay}}}
  shop: {key: shop, features: {approved: {count: pay, over: 1d, %s outcome: approve}}}
decide: {pay: {rules: [{name: limit, when: shop.approved >= 10, then: decline}]}}
`
	directPayment = `{"card":"direct","shop":"x"}`
)

// feedBesideCalls delivers payments of one shop, and makes a direct call before each commit.
func (r *rig) feedBesideCalls(payments int) {
	call := func() error {
		r.sendAs("pay", true, directPayment)
		return nil
	}
	r.Ingest.Paced = func(string) routing.Router { return &hookRouter{Router: r.Grains.Router, before: call} }
	var run []ordered.Event
	for i := range payments {
		run = append(run, ordered.Event{Type: "pay", JSON: fmt.Sprintf(`{"card":"%d","shop":"x"}`, i),
			FallbackID: fmt.Sprint(i), Time: r.Now().UnixMicro()})
	}
	_, err := r.Ingest.DeliverInOrder(r.t.Context(), "a", run)
	r.must(err)
}

func TestCurrentFeedSharesALimitWithCalls(t *testing.T) {
	for _, ahead := range []string{"ahead: 1d,", ""} {
		runInBubble(t, ahead, func(t *testing.T) {
			r := newRig(t, 2, fmt.Sprintf(tenPerShop, ahead))
			r.feedBesideCalls(30)
			r.want("approved", 10, "x")
		})
	}
}

func TestFeedWaitsForACallThatWillBeDeclined(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		file := fmt.Sprintf(oncePerShop, "outcome: approve", "shop.total + cents > 1000")
		r := newLabelRig(t, 4, strings.Replace(file, "pay.cents,", "pay.cents, outcome: approve,", 1))
		r.sleeps = true
		time.Sleep(app.Fence)
		var thieves sync.WaitGroup
		var run []ordered.Event
		for i := range 100 {
			run = append(run, ordered.Event{Type: "pay", FallbackID: fmt.Sprint(i), Time: r.Now().UnixMicro(),
				JSON: fmt.Sprintf(`{"card":"%d","shop":"s","cents":1}`, i)})
		}
		stealing := hookRouter{r.Grains.Router, func() error {
			for card := range 4 {
				thieves.Go(func() { r.sendAs("pay", false, fmt.Sprintf(`{"card":"x%d","shop":"s","cents":5000}`, card)) })
				runtime.Gosched() // lets the call reach the shop first
			}
			return nil
		}}
		r.Ingest.Paced = func(string) routing.Router { return stealing }
		approved := r.countExact(r.feed("a", run...), "approve")
		thieves.Wait()
		if approved != len(run) {
			t.Errorf("%d of %d small payments are approved", approved, len(run))
		}
	})
}

func TestCallsBesideABusyFeedAreMarked(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 2, fmt.Sprintf(tenPerShop, ""))
		r.feedBesideCalls(150)
		r.wantRows("SELECT count(*) FROM a_pay_decisions WHERE outcome = 'approve' AND _incomplete IS NULL", "(10)")
		if r.countExact(r.sendAs("pay", true, directPayment).Decisions, "decline") != 1 {
			t.Error("a call after the run passes the limit")
		}
	})
}
