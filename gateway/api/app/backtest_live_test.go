package app_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

const lateApp = `
app: NAME
events:
  payment: {fields: {id: string, at: time, card: string, device: string, cents: int, seen: string}, id: id, time: at}
  login: {fields: {at: time, card: string, device: string}, time: at}
labels: {fraud: {of: payment}}
entities:
  card: {key: card, features: {all: {count: payment}CARD}}
  DEVICE
decide:
  payment:
    rules:
      - {name: large, when: cents > 700, then: decline}
      RULE
`

// lateFile returns lateApp with or without more features. The rule may use them.
func lateFile(name string, full bool, rule string) string {
	card, device := "", ""
	if full {
		card = ", tries: {count: payment, over: 10m}, logins: {count: login, over: 20m}, latest: {last: payment.cents}"
		device = "device: {key: device, features: {cards: {distinct: payment.card, over: 15m}, " +
			"frauds: {count: fraud, over: 1h}, risk: {rate: fraud, over: 1h}}}"
	}
	return strings.NewReplacer("NAME", name, "CARD", card, "DEVICE", device, "RULE", rule).Replace(lateApp)
}

// Two apps get the same late and unordered events. The one that has all features decides first, and the event of the
// other carries what that decision saw. A backtest then adds the features, with a rule that compares the two.
func TestBacktestAddsFeaturesAsTheyWouldHaveBeenLive(t *testing.T) {
	t.Parallel()
	const summary = `string(card.tries) + " " + string(card.logins) + " " + string(has(card.latest) ? card.latest : -1) ` +
		`+ " " + string(device.cards) + " " + string(device.frauds) + " " + string(has(device.risk) ? device.risk : -1.0)`
	const derive = "derive:\n  summary: '" + summary + "'\n"
	server, full := testapp.Serve(t)
	bare := testapp.New(t, server.Conn)
	for n, shadow := range []bool{true, false} { // only a live rule changes how far the features look ahead
		rule := fmt.Sprintf("- {name: same, when: summary == seen, then: approve, shadow: %t}", shadow)
		name := fmt.Sprint("bare", n)
		full.Apply(lateFile(fmt.Sprint("full", n), true, rule) + derive)
		bare.Apply(lateFile(name, false, ""))
		both := func(event, json string) {
			full.Send(event, json)
			bare.Send(event, json)
		}
		random := rand.New(rand.NewPCG(7, uint64(n)))
		const payments = 80
		for i := range payments {
			at := func() int64 { return minute(i).Add(-time.Duration(random.IntN(900)) * time.Second).Unix() }
			keys := func() string { return fmt.Sprintf(`"card":"c%d","device":"d%d"`, random.IntN(3), random.IntN(2)) }
			payment := fmt.Sprintf(`{"id":"p%d","at":%d,%s,"cents":%d`, i, at(), keys(), random.IntN(1000))
			seen := testapp.FeaturesOf(full.Decide("payment", payment+"}"))["summary"]
			bare.Send("payment", fmt.Sprintf(`%s,"seen":%q}`, payment, seen))
			if random.IntN(2) == 0 {
				both("login", fmt.Sprintf(`{"at":%d,%s}`, at(), keys()))
			} else { // some labels precede their payment, and some are corrections
				both("fraud_label", fmt.Sprintf(`{"id":"p%d","at":%d,"value":%t}`, i+2-random.IntN(8), at(), random.IntN(3) > 0))
			}
		}
		source := lateFile(name, true, rule) + derive
		r := mustBacktest(t, server.Conn, &appv1.BacktestAppRequest{Source: source}).Report
		if same := r.Rules[1]; same.Matched != payments || r.Stopped.Events == 0 {
			t.Errorf("%s: %d of %d rows have the live features; stopped: %v", rule, same.Matched, payments, r.Stopped)
		}
	}
}

func TestBacktestTakesImportedDecisionsInEventTime(t *testing.T) {
	t.Parallel()
	const file = `
app: imported
edition: 2
events: {payment: {fields: {at: time, card: string, shop: string, before: int}, time: at}}
entities:
  card: {key: card, features: {n: {count: payment}}}
  %s
decide: {payment: {rules: [%s]}}`
	server, c := testapp.Serve(t)
	c.Apply(fmt.Sprintf(file, "", ""))
	var events []string
	for i := range 200 { // the shards take them in any order
		events = append(events, fmt.Sprintf(`{"at":%d,"card":"%d","shop":"s","before":%[2]d}`, minute(i).Unix(), i))
	}
	c.Send("payment", events[100:]...)
	fromFile := &appv1.SendEventsRequest{App: c.App, Event: "payment", Events: events[:100], FromFile: true}
	if _, err := c.SendEvents(t.Context(), fromFile); err != nil {
		t.Fatal(err)
	}
	source := fmt.Sprintf(file, "shop: {key: shop, features: {n: {count: payment}}}",
		"{name: exact, when: shop.n == before, then: review}")
	r := mustBacktest(t, server.Conn, &appv1.BacktestAppRequest{Source: source}).Report
	if got := r.Rules[0].Matched; got != uint64(len(events)) {
		t.Errorf("%d of %d rows count exactly the earlier ones", got, len(events))
	}
}

// The payments arrive in reverse order, so each sees the earlier declines only by looking ahead, also beyond the range.
func TestBacktestCountsItsOutcomesInOrderOfArrival(t *testing.T) {
	t.Parallel()
	const source = `
app: pay
edition: 2
events: {payment: {fields: {id: string, at: time, card: string, cents: int}, id: id, time: at}}
entities: {card: {key: card, features: {declines: {count: payment, outcome: decline}}}}
decide:
  payment:
    rules:
      - {name: again, when: card.declines > 1, then: review}
`
	server, c := testapp.Serve(t)
	c.Apply(source)
	for n := 3; n > 0; n-- {
		c.Send("payment", paymentAt(n, "a", "d", 100))
	}
	res := mustBacktest(t, server.Conn, &appv1.BacktestAppRequest{Until: timestamppb.New(minute(3)),
		Source: source + "      - {name: all, when: cents > 5, then: decline}\n"})
	var got string
	for _, d := range res.Changed {
		got += d.Id + " " + d.Outcome + "; "
	}
	equal(t, got, "p1 review; p2 decline; ")
	equal(t, res.Report.LastTime.AsTime().Sub(res.Report.FirstTime.AsTime()).Minutes(), 1.0)
}
