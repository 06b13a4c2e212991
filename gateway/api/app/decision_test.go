package app_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

const deciding = `
app: pay
events:
  payment:
    fields: {id: string, at: time, card: string, device: string, cents: int}
    id: id
    time: at
  chargeback: {fields: {payment: string}}
entities:
  device:
    key: device
    features: {cards: {distinct: payment.card, over: 1d}, risk: {rate: fraud, over: 30d}}
  card:
    key: card
    features: {tries: {count: payment, over: 10m}, spend: {avg: payment.cents}}
labels:
  fraud: {of: payment, by: chargeback.payment, otherwise: false, after: 1h}
derive:
  ratio: cents / card.spend
models:
  own: {learn: fraud}
decide:
  payment:
    entity: card
    rules:
      - {name: ring, when: device.cards >= 2, then: review, shadow: true}
      - {name: burst, when: card.tries >= 2, then: decline}
      - {name: model, when: own > 0.8, then: decline}
`

var decidingStart = time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)

func paymentAt(n int, card, device any, cents int) string {
	return fmt.Sprintf(`{"id":"p%d","at":%d,"card":"%v","device":"%v","cents":%d}`, n,
		decidingStart.Add(time.Duration(n)*time.Minute).Unix(), card, device, cents)
}

func TestDecisionsSeeEarlierEventsAndLabels(t *testing.T) {
	t.Parallel()
	_, c := testapp.Serve(t)
	c.Apply(deciding)
	first := []string{paymentAt(1, "a", "d", 100), paymentAt(2, "b", "d", 100), paymentAt(3, "a", "d", 300)}
	decisions := c.Send("payment", first...).Decisions
	c.Send("chargeback", `{"payment":"p2"}`, `{"payment":"p2"}`)
	decisions = append(decisions, c.Decide("payment", paymentAt(4, "a", "d", 100)))
	c.Send("fraud_label", `{"id":"p2","value":false}`)
	decisions = append(decisions, c.Decide("payment", paymentAt(5, "c", "d", 100)))
	for i, want := range []string{
		"approve//approve map[card.spend:<nil> card.tries:0 device.cards:0 device.risk:<nil> ratio:<nil>]",
		"approve//approve map[card.spend:<nil> card.tries:0 device.cards:1 device.risk:0 ratio:<nil>]",
		"approve//review map[card.spend:100 card.tries:1 device.cards:2 device.risk:0 ratio:3]",
		"decline/burst/review map[card.spend:200 card.tries:2 device.cards:2 device.risk:0.3333333333333333 ratio:0.5]",
		"approve//review map[card.spend:<nil> card.tries:0 device.cards:2 device.risk:0 ratio:<nil>]",
	} {
		d := decisions[i]
		if got := fmt.Sprintf("%s/%s/%s %v", d.Outcome, d.Rule, d.Shadow.Outcome, testapp.FeaturesOf(d)); got != want {
			t.Errorf("decision %d:\n got %s\nwant %s", i, got, want)
		} else if fmt.Sprint(d.Failed) != "[model]" {
			t.Errorf("decision %d: the failed rules are %v, want the one of the untrained model", i, d.Failed)
		}
	}

	c.Apply(strings.NewReplacer("card.tries >= 2", "card.attempts >= 0", "tries:", "attempts:").Replace(deciding))
	for i, again := range c.Send("payment", first...).Decisions {
		if !proto.Equal(again, decisions[i]) {
			t.Errorf("a retry under a new version got %v, want %v", again, decisions[i])
		}
	}
}

func TestExpressionsSeeTheDefaultTime(t *testing.T) {
	t.Parallel()
	_, c := testapp.Serve(t)
	c.Apply(strings.NewReplacer("ratio: cents / card.spend", "recent: at.getFullYear() > 2000",
		"card.tries >= 2", "recent && at.getHours() >= 0").Replace(deciding))
	const event = `{"id":"p1","card":"a"}`
	preview, err := c.PreviewEvent(t.Context(), &appv1.PreviewEventRequest{App: "pay", Event: "payment", Json: event})
	if d := c.Decide("payment", event); err != nil || preview.Decision.Rule != "burst" || d.Rule != "burst" {
		t.Errorf("the rule on the time did not match: preview %v, %v; decision %v", preview, err, d)
	}
}

func TestModelLearnsFromLateLabels(t *testing.T) {
	t.Parallel()
	_, c := testapp.Serve(t)
	c.Apply(deciding)
	random := rand.New(rand.NewPCG(1, 1))
	const rounds, size = 6, 200
	for round := range rounds {
		var payments, labels []string
		for n := round * size; n < (round+1)*size; n++ {
			cents := 100 + random.IntN(900)
			if payments = append(payments, paymentAt(n, n, n, cents)); cents > 850 {
				labels = append(labels, fmt.Sprintf(`{"id":"p%d","at":%d}`, n,
					decidingStart.Add(time.Duration(n)*time.Minute+time.Hour).Unix()))
			}
		}
		c.Send("payment", payments...)
		c.Send("fraud_label", labels...)
	}
	n := rounds * size
	var large *appv1.Decision
	testkit.Eventually(t, "a trained model", func() bool {
		n++
		large = c.Decide("payment", paymentAt(n, n, n, 990))
		return large.Scores[0].Value != nil
	})
	small := c.Decide("payment", paymentAt(n+1, "x", "x", 200))
	if large.Rule != "model" || large.Contributions[0].Feature != "cents" || small.Outcome != "approve" {
		t.Errorf("got %v for a large payment and %v for a small one", large, small)
	}
}
