package integration

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/granary-dev/granary/apps/analyze/backtest"
	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/grains/app/kinds/entitykind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/node"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	entityv1 "github.com/granary-dev/granary/proto/granary/entity/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

// In bankApp, a line that starts with + belongs only to the second version.
const bankApp = `app: bank
edition: 2
events:
  payment:
    id: id
    time: at
    fields: {id: int, at: time, sender: string, to: string, items: [{n: int}],
      receiver: {type: string, value: to.lowerAscii()}, cents: {type: int, value: "items.map(i, i.n).sum()"}}
labels: {fraud: {of: payment}}
entities:
  account:
    roles: {payer: sender, payee: receiver}
    features:
      received: {sum: payment.cents, as: payee}
+     sent: {sum: payment.cents, as: payer, over: 10m}
+     seen: {count: payment}
+     declines: {count: payment, outcome: decline}
+     odd: {count: payment, rule: odd, as: payee}
+     opening: {first: payment.cents, over: 10m}
+     frauds: {count: fraud}
decide:
  payment:
    rules: [{name: large, when: cents > 70, then: decline}, {name: odd, when: cents % 2 == 1, points: 1}]
`

const bankComputed, bankFeatures = 2, 7

var firstBank, secondBank = strings.ReplaceAll(bankApp, "\n+", "\n#"), strings.ReplaceAll(bankApp, "\n+", "\n ")

type transfer struct {
	sender, receiver string
	cents            int
	fraud            bool
}

// transferTime puts the transfers a minute apart.
func transferTime(id int) int { return 1_700_000_000 + 60*id }

func (p transfer) json(id, at int) string {
	return fmt.Sprintf(`{"id":%d,"at":%d,"sender":%q,"to":%q,"items":[{"n":1},{"n":%d}]}`, id, at, p.sender,
		strings.ToUpper(p.receiver), p.cents-1)
}

// accountAfter computes the features of bankApp by brute force, if it declines the amounts above a limit.
func accountAfter(transfers []transfer, key string, limit int) []any {
	if key == "" {
		return make([]any, bankFeatures)
	}
	var received, sent, seen, declines, odd, frauds int
	var opening any
	for i, p := range transfers {
		if p.sender != key && p.receiver != key {
			continue
		}
		seen++
		recent := len(transfers)-i < 10
		if recent && opening == nil {
			opening = p.cents
		}
		if p.cents > limit {
			declines++
		}
		if p.fraud {
			frauds++
		}
		if recent && p.sender == key {
			sent += p.cents
		}
		if p.receiver == key {
			received += p.cents
			odd += p.cents % 2
		}
	}
	return []any{received, sent, seen, declines, odd, opening, frauds}
}

// expectLast checks the features that the last transfer has seen.
func expectLast(t *testing.T, what string, transfers []transfer, limit int, got []any) {
	t.Helper()
	earlier, p := transfers[:len(transfers)-1], transfers[len(transfers)-1]
	want := append(accountAfter(earlier, p.sender, limit), accountAfter(earlier, p.receiver, limit)...)
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Fatalf("%s of transfer %d, %v: got %v, want %v", what, len(earlier), p, got, want)
	}
}

func bankValues(d *appv1.Decision) (values []any) {
	for _, value := range d.Row.Values[bankComputed:] {
		values = append(values, plan.FromProto(value))
	}
	return values
}

func newBankCluster(t *testing.T, source string) *cluster {
	c := newCluster(t, 1, func(o *node.ProcessOptions) { o.MinLookupTimeout = time.Minute })
	c.ApplySource("bank", source)
	return c
}

// The first half of the events reaches the features through a backfill, and the second half live.
func TestAppRolesEqualBruteForce(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		const half = 40
		c := newBankCluster(t, firstBank)
		random, keys := rand.New(rand.NewPCG(1, 2)), []string{"a", "b", "c", ""}
		var transfers []transfer
		var events []training.Event
		for i := range 2 * half {
			if i == half {
				c.ApplySource("bank", secondBank)
				testkit.Eventually(t, "the backfill ends", func() bool {
					a, err := c.Services().Registry.Read(t.Context(), "bank")
					return err == nil && a.Active.Number == 2
				})
				c.restartAfter(0)
			}
			p := transfer{keys[random.IntN(4)], keys[random.IntN(4)], random.IntN(100), random.IntN(4) == 0}
			transfers = append(transfers, p)
			json := p.json(i, transferTime(i))
			d := c.SendPayments("bank", json).Decisions[0]
			if i >= half {
				expectLast(t, "the decision", transfers, 70, bankValues(d))
				expectLast(t, "the retry", transfers, 70, bankValues(c.SendPayments("bank", json).Decisions[0]))
			}
			label := fmt.Sprintf(`{"id":%d,"at":%d,"value":%t}`, i, transferTime(i)+1, p.fraud)
			c.Must(errorOf(c.Apps().SendEvents(t.Context(),
				&appv1.SendEventsRequest{App: "bank", Event: "fraud_label", Events: []string{label}, WaitAll: true})))
			arrived := int64(transferTime(i)) * 1e6
			events = append(events, training.Event{Type: "fraud_label", JSON: label, Arrived: arrived + 1e6},
				training.Event{Type: "payment", JSON: json, Arrived: arrived, History: i < half,
					Judgment: &entityv1.Judgment{Decision: d}})
		}
		all := func(yield func(training.Event, error) bool) {
			for _, e := range events {
				yield(e, nil)
			}
		}
		c.expectBacktest(transfers, all, 70) // with the same rules, its rows are the training set
		c.expectBacktest(transfers, all, 30)
		c.stopAndVerify()
	})
}

func (c *cluster) expectBacktest(transfers []transfer, events iter.Seq2[training.Event, error], limit int) {
	parsed, err := spec.Parse(strings.Replace(secondBank, "70", fmt.Sprint(limit), 1))
	c.Must(err)
	draft, err := plan.Draft(parsed)
	c.Must(err)
	q, rows := backtest.Query{App: draft, Event: draft.Event("payment")}, 0
	for row, err := range backtest.Run(c.T.Context(), q, events) {
		c.Must(err)
		rows++
		expectLast(c.T, fmt.Sprint("the backtest with ", limit), transfers[:rows], limit, row.Values[len(q.Event.Fields):])
	}
	c.Expect(fmt.Sprint(rows), fmt.Sprint(len(transfers)))
}

// An account puts the transfers of a burst in one order, whether it stores them or only holds them.
func TestAppBurstInBothDirections(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		const transfers, seenColumn = 60, 2
		c := newBankCluster(t, secondBank)
		var wg sync.WaitGroup
		counts, start := make([]int64, transfers), time.Now()
		for i := range transfers {
			p := []transfer{{sender: "a", receiver: "b"}, {sender: "b", receiver: "a"}, {sender: "a", receiver: "a"},
				{sender: fmt.Sprint(i), receiver: "a"}}[i%4]
			wg.Go(func() {
				values := bankValues(c.SendPayments("bank", p.json(i, transferTime(0))).Decisions[0])
				if p.sender != "a" {
					values = values[bankFeatures:]
				}
				counts[i], _ = values[seenColumn].(int64)
			})
		}
		wg.Wait()
		exact := time.Since(start) < entitykind.HoldFor // on a slow machine, holds expire
		slices.Sort(counts)
		for i, n := range counts {
			if n >= transfers || exact && n != int64(i) {
				t.Fatalf("the decisions saw %v earlier transfers", counts)
			}
		}
	})
}
