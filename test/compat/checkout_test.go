//go:build compat

package compat

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/granary-dev/granary/cli/fleet"
	"github.com/granary-dev/granary/test/testkit"
)

const reviewService = "granary.review.v1.ReviewService/"

// checkout uses the decisions, labels, models, lists and reviews of testdata/checkout.yaml. It has a history whose
// answers must not change, and a client that asks for decisions in the shop "live".
type checkout struct {
	*cluster
	payments  []string // the history
	decisions []any    // of the history
	answers   object   // what read returned before the upgrade
	added     int      // the features that later versions have added
	client    client
	live      []any // the decisions that the client has received
}

const (
	historyPayments = 400 // an eighth are frauds: enough to train a model
	fraudCents      = 90000
	// A batch's payments reach a shop in any order. A batch spans less than a day, so that chance makes none of them
	// very late.
	batchHours = 20
	// The first payment of each burst of the client is large, so the model declines it. It also gets a chargeback.
	liveBurst = 5
)

// checkoutTime is an event time of the history, which has a payment each hour.
func checkoutTime(hour int) string {
	return time.Date(2020, 1, 1, hour, 0, 0, 0, time.UTC).Format(time.RFC3339)
}

func payment(id string, hour int, card, shop string, cents int, country string) string {
	return jsonText(object{"id": id, "at": checkoutTime(hour), "card": card, "shop": shop, "cents": cents,
		"country": country})
}

// newCheckout applies the app, sends its history and starts the client.
func newCheckout(c *cluster) *checkout {
	a, n := &checkout{cluster: c}, c.nodes[0]
	a.apply(n)
	var chargebacks []string
	for i := range historyPayments {
		id, cents := fmt.Sprint("h", i), 1000+i
		if i%8 == 0 {
			cents += fraudCents
			chargebacks = append(chargebacks, jsonText(object{"payment": id, "at": checkoutTime(i + 5)}))
		}
		a.payments = append(a.payments, payment(id, i, fmt.Sprint("c", i%7), fmt.Sprint("s", i%3), cents, "NO"))
	}
	for batch := range slices.Chunk(a.payments, batchHours) {
		a.decisions = append(a.decisions, a.send(n, "payment", batch...)...)
	}
	a.send(n, "chargeback", chargebacks...)
	a.awaitModel(n)
	a.write(n)
	testkit.SucceedsSoon(c.t, func() error { // sends between entities may still be in transit
		earlier := a.answers
		a.answers = a.read(n)
		return expect(jsonText(a.answers) == jsonText(earlier), "the answers are still changing")
	})
	a.client.start(c.t, a.sendBurst)
	return a
}

func (a *checkout) apply(n *fleet.Node) {
	var features []string
	for i := range a.added {
		features = append(features, fmt.Sprintf("revenue%d: {sum: payment.cents, where: cents > %[1]d}", i))
	}
	text := strings.Replace(testdata(a.t, "checkout.yaml"), "# more features", strings.Join(features, "\n      "), 1)
	a.retry(n, appService+"ApplyApp",
		object{"source": text, "files": []object{{"path": "model.txt", "data": []byte(testdata(a.t, "model.txt"))}}})
}

// send returns the decisions. It waits until every entity has a single event. In a batch, that would take a round
// trip between shards for each one.
func (a *checkout) send(n *fleet.Node, event string, events ...string) (decisions []any) {
	a.t.Helper()
	for batch := range slices.Chunk(events, 50) {
		response := a.retry(n, appService+"SendEvents",
			object{"app": "checkout", "event": event, "events": batch, "waitAll": len(events) == 1, "batchId": batch[0]})
		must(a.t, expect(response["conflicts"] == nil, "conflicts in %v: %v", batch, response["conflicts"]))
		decided, _ := response["decisions"].([]any)
		decisions = append(decisions, decided...)
	}
	return decisions
}

// awaitModel waits for a model that scores a fraud well above its rule's threshold.
func (a *checkout) awaitModel(n *fleet.Node) {
	a.t.Helper()
	testkit.SucceedsSoon(a.t, func() error {
		decision := a.preview(n)
		return expect(decision["rule"] == "learnt" && scoreOf(decision, "own") > 0.4,
			"not a decision of the learnt model: %v", decision)
	})
}

// preview returns the decision that a large payment after all others would get.
func (a *checkout) preview(n *fleet.Node) object {
	event := payment("preview", historyPayments+100, "c1", "s1", fraudCents+1200, "NO")
	request := object{"app": "checkout", "event": "payment", "json": event}
	return a.retry(n, appService+"PreviewEvent", request)["decision"].(object)
}

// scoreOf returns 0 if the model has not scored the event.
func scoreOf(decision object, model string) (value float64) {
	for _, score := range decision["scores"].([]any) {
		if score.(object)["model"] == model {
			value, _ = score.(object)["value"].(float64)
		}
	}
	return value
}

// decideAll sends a payment for each way to decide, and returns them with their decisions. Their ids end in a suffix.
func (a *checkout) decideAll(n *fleet.Node, suffix string, hour int) (payments []string, decisions []any) {
	a.t.Helper()
	for _, p := range []struct {
		rule, card, country string
		cents               int
	}{
		{"learnt", "c1", "NO", fraudCents + 1200}, {"imported", "c2", "AQ", 1200},
		{"block_list", "stolen", "NO", 1200}, {"allow_list", "trusted", "AQ", 1200}, {"", "c3", "NO", 1200},
	} {
		event := payment(p.rule+suffix, hour, p.card, "s1", p.cents, p.country)
		decision := a.send(n, "payment", event)[0].(object)
		rule, _ := decision["rule"].(string)
		must(a.t, expect(rule == p.rule, "%s: got %v, want the rule %q", event, decision, p.rule))
		payments, decisions = append(payments, event), append(decisions, decision)
	}
	return payments, decisions
}

// write adds lists, decisions of both models, a resolved review, and a label that waits for its payment.
func (a *checkout) write(n *fleet.Node) {
	a.t.Helper()
	for key, action := range map[string]string{"stolen": "LIST_ACTION_BLOCK", "trusted": "LIST_ACTION_ALLOW"} {
		a.retry(n, appService+"ChangeLists",
			object{"app": "checkout", "name": "card", "keys": []string{key}, "action": action})
	}
	for i, suffix := range []string{"-1", "-2"} {
		payments, decisions := a.decideAll(n, suffix, historyPayments+i)
		a.payments, a.decisions = append(a.payments, payments...), append(a.decisions, decisions...)
	}
	a.retry(n, reviewService+"MarkCase",
		object{"name": a.reviewOf(n, "checkout", "imported-1"), "state": "STATE_GENUINE"})
	a.awaitResponse(n, appService+"ExplainDecision", object{"app": "checkout", "id": "imported-1"},
		object{"labels": []any{object{}}})
	a.send(n, "chargeback", jsonText(object{"payment": "early", "at": checkoutTime(historyPayments + 3)}))
}

// reviewOf returns the name of an event's review case.
func (c *cluster) reviewOf(n *fleet.Node, app, id string) (name any) {
	c.t.Helper()
	testkit.SucceedsSoon(c.t, func() error {
		cases, _ := c.retry(n, reviewService+"ListCases", object{"source": "app/" + app, "key": id})["cases"].([]any)
		if len(cases) != 1 {
			return fmt.Errorf("reviews of %s: %v", id, cases)
		}
		name = cases[0].(object)["name"]
		return nil
	})
	return name
}

// read returns the answers about the history that must survive an upgrade and a new version of the app.
func (a *checkout) read(n *fleet.Node) object {
	a.t.Helper()
	all := object{"lists": a.retry(n, appService+"GetLists", object{"app": "checkout"})}
	for _, request := range []object{
		{"entity": "card", "keys": []string{"c0", "c1", "c2", "stolen", "nobody"}},
		{"entity": "shop", "keys": []string{"s0", "s1"}, "features": []string{"payments", "cards", "frauds", "risk"}},
	} {
		for _, hour := range []int{historyPayments / 2, historyPayments + 2} {
			request["app"], request["at"] = "checkout", checkoutTime(hour)
			all[fmt.Sprint(request)] = a.retry(n, appService+"GetFeatures", request)["rows"]
		}
	}
	for _, id := range []string{"h0", "h201", "learnt-1", "imported-1", "block_list-1", "allow_list-2"} {
		all["explain "+id] = a.retry(n, appService+"ExplainDecision", object{"app": "checkout", "id": id})
	}
	for _, id := range []string{"learnt-1", "imported-1", "imported-2"} {
		all["review "+id] = a.retry(n, reviewService+"GetCase", object{"name": a.reviewOf(n, "checkout", id)})
	}
	for _, table := range []string{"payment", "payment_decisions", "payment_features"} {
		all[table] = a.rows(n, "SELECT * FROM checkout_"+table+" WHERE shop != 'live' ORDER BY id")
	}
	return all
}

// expectAnswers compares what read and the retries of all payments return. Responses may have gained members.
func (a *checkout) expectAnswers(n *fleet.Node) {
	a.t.Helper()
	for request, got := range a.read(n) {
		must(a.t, includesEach(request, got, a.answers[request]))
	}
	must(a.t, includesEach("retries", a.send(n, "payment", a.payments...), a.decisions))
}

// startBackfill adds a feature, and returns while its backfill has read events and is still pending. That lasts a few
// seconds. If the test misses them, it adds another feature.
func (a *checkout) startBackfill(n *fleet.Node) {
	a.t.Helper()
	testkit.SucceedsSoon(a.t, func() error {
		backfill := a.backfill(n)
		if backfill == nil {
			a.added++
			a.apply(n)
		}
		return expect(backfill["events"] != nil, "the backfill has read no events: %v", backfill)
	})
}

// backfill returns nil if none is pending.
func (a *checkout) backfill(n *fleet.Node) object {
	backfill, _ := a.retry(n, appService+"GetApp", object{"app": "checkout"})["app"].(object)["backfill"].(object)
	return backfill
}

// awaitBackfill checks that the newest feature counts each payment of the history once.
func (a *checkout) awaitBackfill(n *fleet.Node) {
	a.t.Helper()
	testkit.SucceedsSoon(a.t, func() error { return expect(a.backfill(n) == nil, "the backfill is still pending") })
	want := 0
	for _, text := range a.payments {
		var p struct {
			Shop  string
			Cents int
		}
		must(a.t, json.Unmarshal([]byte(text), &p))
		if p.Shop == "s1" {
			want += p.Cents
		}
	}
	a.awaitFeature(n, "checkout", "shop", "s1", fmt.Sprint("revenue", a.added-1), want)
}

func livePayment(i int) string {
	cents := 1200
	if i%liveBurst == 0 {
		cents += fraudCents
	}
	return payment(fmt.Sprint("live", i), historyPayments+3, fmt.Sprint("live", i%(2*shards)), "live", cents, "NO")
}

// sendBurst is a round of the client: concurrent payments, and a chargeback.
func (a *checkout) sendBurst(round int) {
	send := func(event, text string) []any {
		response := a.callAny(appService+"SendEvents",
			object{"app": "checkout", "event": event, "events": []string{text}, "batchId": text})
		decisions, _ := response["decisions"].([]any)
		return decisions
	}
	var calls sync.WaitGroup
	first, decided := round*liveBurst, make([][]any, liveBurst)
	for i := range decided {
		calls.Go(func() { decided[i] = send("payment", livePayment(first+i)) })
	}
	calls.Wait()
	a.live = append(a.live, slices.Concat(decided...)...)
	send("chargeback", jsonText(object{"payment": fmt.Sprint("live", first)}))
}

// finish stops the client, and checks that each of its payments was decided once and counted once.
func (a *checkout) finish(n *fleet.Node) {
	a.t.Helper()
	rounds := a.client.stop()
	var payments []string
	for i := range rounds * liveBurst {
		payments = append(payments, livePayment(i))
	}
	must(a.t, includesEach("retries of the client", a.send(n, "payment", payments...), a.live))
	for i, decision := range a.live {
		decision := decision.(object)
		must(a.t, expect(decision["degraded"] != nil || (decision["rule"] == "learnt") == (i%liveBurst == 0),
			"the model has misjudged %s: %v", payments[i], decision))
	}
	stored := a.rows(n, "SELECT id FROM checkout_payment_decisions WHERE shop = 'live'")
	must(a.t, expect(len(stored) == len(payments), "%d decisions are stored, want %d", len(stored), len(payments)))
	a.awaitFeature(n, "checkout", "shop", "live", "payments", len(payments))
	a.awaitFeature(n, "checkout", "shop", "live", "frauds", rounds)
	a.expectAnswers(n)
	a.t.Logf("%d decisions are intact", len(payments))
}
