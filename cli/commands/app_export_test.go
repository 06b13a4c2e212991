package commands

import (
	"encoding/csv"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

const exportedApp = `
app: pay
events:
  payment: {fields: {id: string, at: time, card: int, shop: int, cents: int}, id: id, time: at}
  chargeback: {fields: {payment: string, at: time}, time: at}
entities:
  card: {key: card, features: {tries: {count: payment, over: 20m}, spend: {avg: payment.cents}, bad: {count: fraud}}}
  shop: {key: shop, features: {risk: {rate: fraud, over: 1h}, cards: {distinct: payment.card, over: 10m}}}
labels: {fraud: {of: payment, by: chargeback.payment}}
derive: {ratio: cents / card.spend}
`

const exportedRules = "decide: {payment: {otherwise: approve}}\n"

// sendPayments sends a payment for each number. Every third is followed by the label of a nearby one, which may not
// have been sent yet.
func sendPayments(c *testapp.Client, numbers []int) (decisions []*appv1.Decision) {
	random := rand.New(rand.NewPCG(3, 3))
	for _, n := range numbers {
		event := fmt.Sprintf(`{"id":"p%d","at":%d,"card":%d,"shop":%d,"cents":%d}`, n, 60*(n+1), random.IntN(5),
			random.IntN(3), 1+random.IntN(999))
		decisions = append(decisions, c.Send("payment", event).Decisions...)
		if label := fmt.Sprintf(`"p%d","at":%d`, n+2-random.IntN(12), 60*(n+1)+30); n%9 == 0 {
			c.Send("fraud_label", `{"value":false,"id":`+label+"}")
		} else if n%3 == 0 {
			c.Send("chargeback", `{"payment":`+label+"}")
		}
	}
	return decisions
}

// expectExport compares an export with the features of the decisions, whose names renamed maps to those of its columns.
func expectExport(t *testing.T, target string, decisions []*appv1.Decision, renamed *strings.Replacer) {
	s := &session{t: t, dir: t.TempDir(), target: target}
	s.expect("export pay_payment_features --to DIR/t.csv", "", fmt.Sprintf("wrote %d rows", len(decisions)))
	data, err := os.ReadFile(filepath.Join(s.dir, "t.csv"))
	if err != nil {
		t.Fatal(err)
	}
	rows, err := csv.NewReader(strings.NewReader(string(data))).ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	id := slices.Index(rows[0], "id")
	for _, d := range decisions {
		row := rows[slices.IndexFunc(rows, func(row []string) bool { return row[id] == d.Id })]
		for name, want := range testapp.FeaturesOf(d) {
			var got any
			if cell := row[slices.Index(rows[0], renamed.Replace(name))]; cell != "" {
				got, _ = strconv.ParseFloat(cell, 64)
			}
			if fmt.Sprint(got) != fmt.Sprint(want) {
				t.Errorf("%s of %s is %v in the export, but was %v in the decision", name, d.Id, got, want)
			}
		}
	}
}

func TestExportHasTheFeaturesOfEachDecision(t *testing.T) {
	t.Parallel()
	server, c := testapp.Serve(t)
	c.Apply(exportedApp + exportedRules)
	unordered := rand.New(rand.NewPCG(1, 1)).Perm(80)
	decisions := sendPayments(c, unordered[:40])
	c.Apply(strings.Replace(exportedApp, "tries:", "largest: {max: payment.cents}, attempts:", 1) + exportedRules)
	c.AwaitBackfill()
	decisions = append(decisions, sendPayments(c, unordered[40:])...)
	expectExport(t, server.Addr(), decisions, strings.NewReplacer(".", "_", "tries", "attempts"))
}

// Without decide, nothing is journaled, so the export computes every value.
func TestComputedExportEqualsOrderedDecisions(t *testing.T) {
	t.Parallel()
	ordered := make([]int, 80)
	for i := range ordered {
		ordered[i] = i
	}
	_, live := testapp.Serve(t)
	live.Apply(exportedApp + exportedRules)
	server, plain := testapp.Serve(t)
	plain.Apply(exportedApp)
	sendPayments(plain, ordered)
	decisions := sendPayments(live, ordered)
	// On a slow machine, a decision may have used an old copy of the shop.
	for _, d := range decisions {
		if slices.Contains(d.Unavailable, "shop") {
			d.Features = nil
		}
	}
	expectExport(t, server.Addr(), decisions, strings.NewReplacer(".", "_"))
}

func TestAbsentTimeIsTheArrival(t *testing.T) {
	t.Parallel()
	const source = `
app: pay
events:
  payment: {fields: {id: string, at: time, card: string}, id: id, time: at}
entities:
  card: {key: card, features: {recent: {count: payment, where: at.getFullYear() > 2000}}}
derive:
  dated: "at.getFullYear() > 2000 ? 1 : 0"
`
	first, second := `{"id":"1","card":"c"}`, `{"id":"2","card":"c"}`
	_, live := testapp.Serve(t)
	live.Apply(source + "decide: {payment: {rules: []}}")
	decisions := []*appv1.Decision{live.Decide("payment", first), live.Decide("payment", second)}
	if got := fmt.Sprint(testapp.FeaturesOf(decisions[1])); got != "map[card.recent:1 dated:1]" {
		t.Errorf("the decision has %s", got)
	}

	server, plain := testapp.Serve(t)
	plain.Apply(strings.Replace(source, ", where: at.getFullYear() > 2000", "", 1))
	plain.Send("payment", first)
	plain.Send("payment", second)
	plain.Apply(source)
	plain.AwaitBackfill()
	plain.AwaitFeatures("card", "c", map[string]any{"recent": int64(2)})
	expectExport(t, server.Addr(), decisions, strings.NewReplacer(".", "_"))
}

func TestBacktestWritesChangedDecisions(t *testing.T) {
	t.Parallel()
	server, c := testapp.Serve(t)
	c.Apply(exportedApp + exportedRules)
	c.Send("payment", `{"id":"=1+1","at":60,"cents":9}`, `{"id":"small","at":61,"cents":1}`)
	c.Send("fraud_label", `{"id":"=1+1"}`)
	s := &session{t: t, dir: t.TempDir(), target: server.Addr()}
	s.expect("app backtest - --to DIR/changed.csv",
		exportedApp+"decide: {payment: {rules: [{name: large, when: cents > 5, then: decline}]}}", "approve -> decline")
	got, err := os.ReadFile(filepath.Join(s.dir, "changed.csv"))
	want := `id,event_time,actual_outcome,actual_rule,outcome,rule,label,event,` +
		`active_outcome,active_rule,edit_cause,other_cause
"'=1+1",1970-01-01T00:01:00Z,"approve","","decline","large",true,` +
		`"{""id"":""=1+1"",""at"":60,""cents"":9}","approve","","the rule large was added",""
`
	if string(got) != want {
		t.Errorf("got %s (%v), want %s", got, err, want)
	}
}

func TestBacktestWritesDecisionsThatOnlyTheEditChanges(t *testing.T) {
	t.Parallel()
	server, c := testapp.Serve(t)
	c.Apply(exportedApp + exportedRules)
	c.Send("payment", `{"id":"a","at":60,"cents":9}`)
	c.Apply(exportedApp + "decide: {payment: {rules: [{name: large, when: cents > 5, then: decline}]}}")
	s := &session{t: t, dir: t.TempDir(), target: server.Addr()}
	s.expect("app backtest - --with-edited", exportedApp+exportedRules, "--with-edited needs --to")
	s.expect("app backtest - --with-edited --to DIR/changed.csv", exportedApp+exportedRules, "decline -> approve")
	got, err := os.ReadFile(filepath.Join(s.dir, "changed.csv"))
	if !strings.Contains(string(got), `"decline","large","the rule large was removed"`) {
		t.Errorf("got %s (%v)", got, err)
	}
}
