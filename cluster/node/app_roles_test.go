package node

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/internal/apps/training"
	"github.com/granary-dev/granary/internal/kinds/app"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	"github.com/granary-dev/granary/internal/testkit"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	entityv1 "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// In bankApp, a line that starts with + belongs only to the second version.
const bankApp = `app: bank
edition: 2
events:
  payment:
    id: id
    fields: {id: int, sender: string, to: string, cents: int, receiver: {type: string, value: to.lowerAscii()}}
entities:
  account:
    roles: {payer: sender, payee: receiver}
    features:
      received: {sum: payment.cents, as: payee}
+     sent: {sum: payment.cents, as: payer}
+     seen: {count: payment}
+     declines: {count: payment, outcome: decline}
+     odd: {count: payment, rule: odd, as: payee}
+     opening: {first: payment.cents}
decide:
  payment:
    rules: [{name: large, when: cents > 70, then: decline}, {name: odd, when: cents % 2 == 1, points: 1}]
`

type transfer struct {
	sender, receiver string
	cents            int
}

func (p transfer) json(id int) string {
	return fmt.Sprintf(`{"id":%d,"sender":%q,"to":%q,"cents":%d}`, id, p.sender, strings.ToUpper(p.receiver), p.cents)
}

// accountAfter computes the features of bankApp by brute force.
func accountAfter(transfers []transfer, key string) []any {
	if key == "" {
		return make([]any, 6)
	}
	var received, sent, seen, declines, odd int
	var opening any
	for _, p := range transfers {
		if p.sender != key && p.receiver != key {
			continue
		}
		seen++
		if seen == 1 {
			opening = p.cents
		}
		if p.cents > 70 {
			declines++
		}
		if p.sender == key {
			sent += p.cents
		}
		if p.receiver == key {
			received += p.cents
			odd += p.cents % 2
		}
	}
	return []any{received, sent, seen, declines, odd, opening}
}

// The first half of the events reaches the features through a backfill, and the second half live.
func TestAppRolesEqualBruteForce(t *testing.T) {
	const half = 40
	c := newAppCluster(t, 1, func(o *ProcessOptions) { o.MinLookupTimeout = time.Minute })
	c.applySource("bank", strings.ReplaceAll(bankApp, "\n+", "\n#"))
	second := strings.ReplaceAll(bankApp, "\n+", "\n ")
	random, keys := rand.New(rand.NewPCG(1, 2)), []string{"a", "b", "c", ""}
	var transfers []transfer
	var events []training.Event
	var want []string
	for i := range 2 * half {
		if i == half {
			c.applySource("bank", second)
			testkit.Eventually(t, "the backfill ends", func() bool {
				a, err := c.service().Read(t.Context(), "bank")
				return err == nil && a.Active.Number == 2
			})
			time.Sleep(app.MaxAge)
		}
		p := transfer{keys[random.IntN(4)], keys[random.IntN(4)], random.IntN(100)}
		want = append(want, fmt.Sprint(append(accountAfter(transfers, p.sender), accountAfter(transfers, p.receiver)...)))
		transfers = append(transfers, p)
		d := c.send("bank", p.json(i)).Decisions[0]
		var got []any
		for _, value := range d.Row.Values[1:] { // after the computed field
			got = append(got, plan.FromProto(value))
		}
		if i >= half && fmt.Sprint(got) != want[i] {
			t.Fatalf("decision %d on %v: got %v, want %s", i, p, got, want[i])
		}
		events = append(events, training.Event{Type: "payment", JSON: p.json(i), Arrived: int64(1 + i), Seq: uint64(i),
			History: i < half, Judgment: &entityv1.Judgment{Decision: d}})
	}
	if got := trainingFeatures(c, second, events); fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("the training set has\n%v, want\n%v", got, want)
	}
}

func trainingFeatures(c appCluster, source string, events []training.Event) (rows []string) {
	parsed, err := spec.Parse(source)
	c.must(err)
	draft, err := plan.Draft(parsed)
	c.must(err)
	q := training.Query{App: draft, Event: draft.Event("payment")}
	for i := len(q.Event.Fields); i < len(q.Event.Columns); i++ {
		q.Columns = append(q.Columns, i)
	}
	all := func(yield func(training.Event, error) bool) {
		for _, e := range events {
			yield(e, nil)
		}
	}
	for row, err := range q.Rows(c.t.Context(), all) {
		c.must(err)
		rows = append(rows, fmt.Sprint(row.Values[len(q.Event.Fields):]))
	}
	return rows
}

func TestAppPayerSeesWhatItHasJustReceived(t *testing.T) {
	c := newAppCluster(t, 1, func(o *ProcessOptions) { o.MinLookupTimeout = time.Minute })
	c.applySource("bank", strings.ReplaceAll(bankApp, "\n+", "\n#"))
	var previous time.Time
	for i := range 50 {
		p, start := transfer{fmt.Sprint(i), fmt.Sprint(i + 1), 10}, time.Now()
		res, err := c.api().SendEvents(t.Context(),
			&appv1.SendEventsRequest{App: "bank", Event: "payment", Events: []string{p.json(i)}})
		c.must(err)
		if got := res.Decisions[0].Row.Values[1].GetIntValue(); got != 10 && time.Since(previous) < app.HoldFor {
			t.Fatalf("account %d has received %d, want 10", i, got)
		}
		previous = start
	}
}
