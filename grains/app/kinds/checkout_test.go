package kinds

import (
	"fmt"
	"testing"
	"time"

	"github.com/granary-dev/granary/test/testkit/checkout"
)

const checkoutApp = `
app: shop
edition: 2
events:
  sale: {id: id, time: at, fields: {id: string, at: time, card: string, till: string, cents: int}}
entities:
  card: {key: card, features: {n: {count: sale, over: 30d}, bad: {count: fraud, over: 30d}}}
  till: {key: till, features: {bad: {rate: fraud, over: 30d}}}
derive: {hour: at.getHours()}
labels:
  fraud: {of: sale, otherwise: false}
models:
  risk: {learn: fraud}
decide:
  sale:
    rules: [{name: risky, when: risk >= 0.8, then: decline}]
`

// appCheckout lets an app decide on the payments of a [checkout.Run].
type appCheckout struct{ memoryCluster }

func (c appCheckout) Declines(p checkout.Payment) bool {
	json := fmt.Sprintf(`{"id":%q,"at":%d,"card":%q,"till":%q,"cents":%d}`, p.ID, p.At.Unix(), p.Card, p.Shop, p.Cents)
	return c.store("card/"+p.Card, "sale", json).Judgment.Decision.Outcome == "decline"
}

func (c appCheckout) Charge(checkout.Payment) {}

func (c appCheckout) Chargeback(p checkout.Payment, at time.Time) {
	c.labelSale(p.ID, true, int(at.Unix()))
}

func (c appCheckout) Pause() {
	c.Advance(time.Minute)
	h := c.modelHistory()
	if h.GetHoldReason() != "" {
		c.t.Fatalf("true labels must be learnt unattended, but %s", h.HoldReason)
	}
}

func TestObeyedModelKeepsItsPatterns(t *testing.T) {
	t.Parallel()
	run := func(name, setting string, obeyed bool) checkout.Result {
		c := appCheckout{newMemoryCluster(t)}
		c.Advance(checkout.End.Sub(c.Now()))
		c.apply(checkoutApp + "    " + setting)
		r := checkout.Run(c, obeyed)
		t.Logf("%s: %+v", name, r)
		return r
	}
	open := run("open loop", "stops: []", false)
	if open.Stopped < open.Frauds*3/4 {
		t.Fatal("the open loop has not learnt the patterns")
	}
	// A holdout lets frauds through, and its few heavy examples add noise.
	for setting, percent := range map[string]int{"holdout: 0": 90, "holdout: 0.02": 85} {
		closed := run(setting, setting, true)
		if closed.Stopped < open.Stopped*percent/100 || closed.Refused > open.Refused {
			t.Errorf("with %s, the closed loop must stop %d%% as many frauds, and no more genuine ones", setting, percent)
		}
	}
}
