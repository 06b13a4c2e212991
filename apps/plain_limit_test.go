package apps_test

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/granary-dev/granary/apps/write/ingest"
	"github.com/granary-dev/granary/grains/app"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// plainLimit has no key that exists only to make its rules hold.
const plainLimit = `
app: a
events: {pay: {fields: {id: string, at: time, card: string, shop: string, cents: int}, id: id, time: at}}
labels: {fraud: {of: pay}}
entities:
  card: {key: card, features: {frauds: {count: fraud}}}
  shop: {key: shop, features: {spent: {sum: pay.cents, over: 1d, outcome: approve}}}
decide:
  pay:
    rules:
      - {name: fraud, when: card.frauds > 0, then: decline}
      - {name: limit, when: shop.spent + cents > 1000, then: decline}
`

func plainPayment(id, card any, ago time.Duration, cents int) string {
	at := time.Now().Add(-ago).Unix()
	return fmt.Sprintf(`{"id":"%v","at":%d,"card":"%v","shop":"x","cents":%d}`, id, at, card, cents)
}

func TestPlainLimitHoldsAgainstLateAndConcurrentPayments(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 4, plainLimit)
		r.sleeps = true
		time.Sleep(app.Fence)
		var approved atomic.Int32
		var wg sync.WaitGroup
		for i := range 40 {
			wg.Go(func() {
				text := plainPayment(i, i, time.Duration(i)*30*time.Minute, 100)
				r.sendAs("pay", false, text)
				if r.sendAs("pay", false, text).Decisions[0].Outcome == "approve" {
					approved.Add(1)
				}
			})
		}
		wg.Wait()
		if approved.Load() != 10 {
			t.Errorf("%d payments are approved, want 10", approved.Load())
		}
	})
}

func TestVeryLatePaymentIsLimitedAtAGatewayThatHasSeenNoNewerOne(t *testing.T) {
	const late = 240 * time.Hour
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 4, plainLimit)
		r.sendAs("pay", true, plainPayment("first", "ada", late, 1000))
		r.sendAs("pay", true, plainPayment("newest", "ada", 0, 0))
		r.Ingest = &ingest.Service{Grains: r.Grains, Apps: r.Registry, Barrier: r.Barrier, Locate: r.Locate, Lists: r.Lists}
		r.settles = false // only the first old event in a second has its keys read in advance
		r.sendAs("pay", false, strings.Replace(plainPayment("other", "bob", late, 1), `"x"`, `"y"`, 1))
		if d := r.sendAs("pay", false, plainPayment("second", "eve", late, 1)).Decisions[0]; d.Rule != "limit" {
			t.Errorf("got %v", d)
		}
	})
}

func TestLatePaymentSeesLaterChargeback(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 4, plainLimit)
		r.sendAs("pay", true, plainPayment("p1", "eve", time.Hour, 1))
		r.sendAs("fraud_label", true, fmt.Sprintf(`{"id":"p1","at":%d}`, time.Now().Unix()))
		for _, ago := range []time.Duration{time.Minute, 2 * time.Hour} {
			if d := r.sendAs("pay", true, plainPayment(ago, "eve", ago, 1)).Decisions[0]; d.Rule != "fraud" {
				t.Errorf("a payment from %v ago gets %v", ago, d)
			}
		}
	})
}

func TestPlainLimitRefusesWhatWouldPassIt(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 4, plainLimit)
		for _, c := range []struct {
			old, changed, want string
			history            bool
		}{
			{`"cents":`, `"Cents":`, "the rule limit reads it", false},
			{`"shop":`, `"shopId":`, "the rule limit reads it", false},
			{`"card":"ada"`, `"card":" "`, "the rule fraud reads it", false},
			{`"at":`, `"at":0,"was":`, "usually means unset", false},
			{`"cents":`, `"cents":-`, "signed: true", false},
			{`"cents":`, `"cents":-`, "<nil>", true},
		} {
			text := strings.Replace(plainPayment(1, "ada", 0, 5), c.old, c.changed, 1)
			_, err := r.Send(t.Context(),
				&appv1.SendEventsRequest{App: "a", Event: "pay", Events: []string{text}, History: c.history})
			if !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("%s: got %v, want %q", text, err, c.want)
			}
		}
	})
}

func TestAllowedKeyLiftsRulesOnlyInTheDecidingRole(t *testing.T) {
	const file = `
app: a
events: {pay: {fields: {sender: string, receiver: string, cents: int}}}
entities: {account: {roles: {payer: sender, payee: receiver}, features: {n: {count: pay}}}}
decide: {pay: {entity: %s, rules: [{name: large, when: cents > 9, then: decline}]}}
`
	t.Parallel()
	for role, want := range map[string]string{"payer": "approve decline", "payee": "decline approve"} {
		runInBubble(t, role, func(t *testing.T) {
			r := newLabelRig(t, 4, fmt.Sprintf(file, role))
			_, err := r.Lists.Change(t.Context(), &appv1.ChangeListsRequest{App: "a", Name: "account", Keys: []string{"ada"},
				Action: appv1.ListAction_LIST_ACTION_ALLOW})
			r.must(err)
			time.Sleep(app.Fence)
			d := r.sendAs("pay", true, `{"sender":"ada","receiver":"bob","cents":99}`,
				`{"sender":"eve","receiver":"ada","cents":99}`).Decisions
			if got := d[0].Outcome + " " + d[1].Outcome; got != want {
				t.Errorf("from and to the allowed account: got %s, want %s", got, want)
			}
		})
	}
}
