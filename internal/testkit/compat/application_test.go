//go:build compat

package compat

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/granary-dev/granary/cmd/granary/fleet"
	"github.com/granary-dev/granary/internal/testkit"
)

// application uses the fraud model, topics, subscriptions, views and SQL, with the CLI of an old release.
type application struct {
	*cluster
	old      *release
	rounds   int
	consumed []string
}

const (
	accounts        = 2 * shards
	chargesPerRound = 320 // a fifth are frauds: enough to train a model
	ordersPerRound  = 12
)

func newApplication(c *cluster, old *release, n *fleet.Node) *application {
	a := &application{cluster: c, old: old}
	a.cli(n, "topic", "create", "orders")
	a.cli(n, "subscription", "create", "billing", "--stream=orders", "--from=beginning", "--lease=1s")
	a.cli(n, "view", "create", "large", "--from=beginning",
		"SELECT key, transaction_id FROM account_charged WHERE amount_cents > 50000")
	a.cli(n, "view", "create", "daily", "--from=beginning", "--window=24h", "--settle=100ms", "--idle=1h",
		"SELECT :window_start AS day, count(*) AS orders FROM orders")
	return a
}

func (a *application) cli(n *fleet.Node, args ...string) string {
	a.t.Helper()
	return run(a.t, "", a.old.binary, append(args, "--target", n.API)...)
}

// roundTime is an event time of a round. Each round has a day, and so a window of the view "daily".
func roundTime(round, minute int) string {
	return time.Date(2020, 1, 1+round, 0, minute, 0, 0, time.UTC).Format(time.RFC3339)
}

func cardEvent(typ string, round, i int, payload object) object {
	id := fmt.Sprint(round, "-", i)
	payload["transactionId"], payload["merchant"] = id, fmt.Sprint(i%3)
	e := event(fmt.Sprint("account/", i%accounts), typ, id, payload)
	e["time"] = roundTime(round, i)
	return e
}

// write adds a round of charges and orders, consumes some orders, and waits for the views.
func (a *application) write(n *fleet.Node) {
	a.t.Helper()
	a.rounds++
	var events, orders []object
	for i := range chargesPerRound {
		fraud, cents := i%5 == 0, 1000+i
		if fraud {
			cents += 90000
		}
		events = append(events, cardEvent("Charged", a.rounds, i, object{"amountCents": cents}))
		if a.rounds == 1 {
			events = append(events, cardEvent("Labelled", a.rounds, i, object{"fraud": fraud}))
		}
	}
	for batch := range slices.Chunk(events, 80) {
		a.publish(n, batch...)
	}
	for i := range ordersPerRound {
		orders = append(orders, object{"key": fmt.Sprint(i), "text": fmt.Sprint(a.rounds, "-", i),
			"headers": object{"event-time": roundTime(a.rounds, i)}})
	}
	a.retry(n, "granary.messaging.v1.TopicService/Publish",
		object{"topic": "orders", "batchId": fmt.Sprint(a.rounds), "messages": orders})
	a.consume(n, ordersPerRound/2)

	const rows = `SELECT count(*), count(DISTINCT data), (SELECT total(data ->> 'orders') FROM daily) FROM large`
	frauds := a.rounds * chargesPerRound / 5
	want := fmt.Sprintf("\n%d,%d,%d", frauds, frauds, (a.rounds-1)*ordersPerRound)
	testkit.SucceedsSoon(a.t, func() error {
		got := strings.TrimSuffix(a.cli(n, "sql", "-o=csv", rows), ".0")
		return expect(strings.HasSuffix(got, want), "rows of the views: %s\nwant %s", got, want)
	})
}

func (a *application) consume(n *fleet.Node, count int) {
	out := a.cli(n, "consume", "billing", "--wait=20s", fmt.Sprint("--max=", count))
	a.consumed = append(slices.Clip(a.consumed), strings.Fields(out)...)
}

// drain consumes the remaining orders, and checks that each order was acknowledged once.
func (a *application) drain(n *fleet.Node) {
	a.t.Helper()
	total := a.rounds * ordersPerRound
	a.consume(n, total-len(a.consumed))
	distinct := slices.Compact(slices.Sorted(slices.Values(a.consumed)))
	must(a.t, expect(len(distinct) == total, "consumed %v, want %d distinct orders", a.consumed, total))
	status := a.subscription(n)
	must(a.t, expect(status["lag"] == nil && status["acked"] == fmt.Sprint(total), "subscription: %v", status))
}

func (a *application) subscription(n *fleet.Node) object {
	const method = "granary.messaging.v1.SubscriptionService/GetSubscription"
	return a.retry(n, method, object{"subscription": "billing"})["status"].(object)
}

// awaitModel waits until the model is trained and no further training is scheduled.
func (a *application) awaitModel(n *fleet.Node) {
	a.t.Helper()
	testkit.SucceedsSoon(a.t, func() error {
		model := a.cli(n, "fraud", "model", "-o=json")
		pending := a.retry(n, "GrainService/ListReminders", object{"kind": "granary.trainer"})["reminders"]
		return expect(strings.Contains(model, `"trainedAtMicros"`) && pending == nil, "model: %s, %v", model, pending)
	})
}

// authorize returns the model's decisions on one more payment of each account.
func (a *application) authorize(n *fleet.Node) object {
	a.t.Helper()
	decisions := object{}
	for i := range accounts {
		e := cardEvent("Authorize", a.rounds, chargesPerRound+i, object{"amountCents": 1000 + 12000*i})
		decision := a.retry(n, "EventService/Ask", object{"event": e, "format": "STATE_FORMAT_JSON"})["json"].(object)
		must(a.t, expect(decision["modelVersion"] != nil, "not a decision of a trained model: %v", decision))
		decisions[fmt.Sprint("decision ", i)] = decision
	}
	return decisions
}

// fraudPolicy blocks the merchant of no other event.
const fraudPolicy = `{"blockedMerchants": ["blocked"], "reviewThreshold": 0.25}`

func (a *application) applyPolicy(n *fleet.Node) {
	path := filepath.Join(a.t.TempDir(), "policy.json")
	must(a.t, os.WriteFile(path, []byte(fraudPolicy), 0o600))
	a.cli(n, "fraud", "policy", "apply", path)
}

// expectOldModelAndPolicy checks that a new decision has the model and policy of an earlier one.
func (c *cluster) expectOldModelAndPolicy(n *fleet.Node, earlier object) {
	c.t.Helper()
	got := c.authorizeNow(n, "blocked")
	must(c.t, expect(got["outcome"] == "OUTCOME_DECLINE" && got["modelVersion"] == earlier["modelVersion"] &&
		got["policyVersion"] == earlier["policyVersion"], "got %v, want the model and policy of %v", got, earlier))
}

// authorizeNow returns a decision that is not degraded, and checks its explanation.
func (c *cluster) authorizeNow(n *fleet.Node, merchant string) (decision object) {
	c.t.Helper()
	var id string
	testkit.SucceedsSoon(c.t, func() error {
		id = rand.Text()
		e := event("account/0", "Authorize", id, object{"transactionId": id, "merchant": merchant, "amountCents": 1000})
		decision = c.retry(n, "EventService/Ask", object{"event": e, "format": "STATE_FORMAT_JSON"})["json"].(object)
		return expect(decision["degraded"] == nil, "degraded: %v", decision)
	})
	explained := c.explain(n, current, id)["decision"]
	must(c.t, expect(includes(explained, decision), "%v explains %v", explained, decision))
	return decision
}

// explain returns a release's explanation of a transaction of account/0 that has one event.
func (c *cluster) explain(n *fleet.Node, r *release, transaction string) (out object) {
	c.t.Helper()
	text := run(c.t, "", r.binary, "fraud", "explain", "account/0", transaction, "-o=json", "--target", n.API)
	must(c.t, json.Unmarshal([]byte(text), &out))
	return out
}

// expectSameExplanation compares the working tree's explanation of an old transaction with that of the old release.
func (a *application) expectSameExplanation(n *fleet.Node, transaction string) {
	a.t.Helper()
	got, want := a.explain(n, current, transaction), a.explain(n, a.old, transaction)
	must(a.t, expect(want["decision"] != nil && includes(got, want), "got %v\nwant %v", got, want))
}

// includes reports whether two JSON values are equal, except for fields that only the first has.
func includes(got, want any) bool {
	switch want := want.(type) {
	case object:
		fields, _ := got.(object)
		for name, value := range want {
			if !includes(fields[name], value) {
				return false
			}
		}
		return true
	case []any:
		list, _ := got.([]any)
		return slices.EqualFunc(list, want, includes)
	}
	return got == want
}

// read returns the answers that must survive an upgrade.
func (a *application) read(n *fleet.Node) object {
	a.t.Helper()
	all := a.dumpKinds(n, "account", "merchant")
	for _, statement := range []string{
		"SELECT * FROM account ORDER BY key",
		"SELECT * FROM account_events ORDER BY key, seq",
		"SELECT key, seq, time, event_time, transaction_id, merchant, amount_cents, currency " +
			"FROM account_charged WHERE key = '1' ORDER BY seq",
		"SELECT * FROM fraud_alerts ORDER BY key, seq",
		"SELECT * FROM orders ORDER BY data",
		"SELECT * FROM large UNION ALL SELECT * FROM daily ORDER BY data",
	} {
		all[statement] = a.retry(n, "granary.sql.v1.SQLService/Query", object{"sql": statement})["rows"]
		must(a.t, expect(all[statement] != nil, "%s: no rows", statement))
	}
	status := a.subscription(n)
	maps.Copy(all, object{
		"subscription": []any{status["subscription"], status["lag"], status["acked"]},
		"topics":       a.cli(n, "topic", "ls", "-o=json"),
		"explanation":  a.cli(n, "fraud", "explain", "account/0", fmt.Sprint(a.rounds, "-0"), "--all", "-o=json"),
	})
	return all
}
