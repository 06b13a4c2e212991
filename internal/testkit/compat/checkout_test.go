//go:build compat

package compat

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/granary-dev/granary/cmd/granary/fleet"
	"github.com/granary-dev/granary/internal/testkit"
)

const reviewService = "granary.review.v1.ReviewService/"

// checkout uses an app with decisions, labels, models, lists and reviews.
type checkout struct {
	*cluster
	old *release
	// payments has what was sent before the upgrade, and decisions the answers.
	payments  []string
	decisions []any
	// added counts the features that later versions have added.
	added int
	// addedModel is the definition of a model that a later version has added.
	addedModel string
}

const (
	historyPayments = 400 // an eighth are frauds: enough to train a model
	fraudCents      = 90000
	// A batch's payments reach a shop in any order. A batch spans less than a day, so that chance makes none of them
	// very late. TestLateEvents sends such events in a fixed order.
	batchHours = 20
)

// checkoutTime is an event time of the history, which has a payment each hour.
func checkoutTime(hour int) string {
	return time.Date(2020, 1, 1, hour, 0, 0, 0, time.UTC).Format(time.RFC3339)
}

func jsonText(value any) string {
	text, _ := json.Marshal(value) // the tests pass only what JSON can hold
	return string(text)
}

func payment(id string, hour int, card, shop string, cents int, country string) string {
	return jsonText(object{"id": id, "at": checkoutTime(hour), "card": card, "shop": shop, "cents": cents,
		"country": country})
}

// newCheckout applies the app and trains its model.
func newCheckout(c *cluster, old *release, n *fleet.Node) *checkout {
	a := &checkout{cluster: c, old: old}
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
	return a
}

func (a *checkout) apply(n *fleet.Node) object {
	source, err := os.ReadFile("testdata/checkout.yaml")
	must(a.t, err)
	model, err := os.ReadFile("testdata/model.txt")
	must(a.t, err)
	var features []string
	for i := range a.added {
		features = append(features, fmt.Sprintf("revenue%d: {sum: payment.cents, where: cents > %[1]d}", i))
	}
	text := strings.Replace(string(source), "# more features", strings.Join(features, "\n      "), 1)
	text = strings.Replace(text, "# more models", a.addedModel, 1)
	return a.retry(n, appService+"ApplyApp",
		object{"source": text, "files": []object{{"path": "model.txt", "data": model}}})
}

func (a *checkout) send(n *fleet.Node, event string, events ...string) []any {
	a.t.Helper()
	return a.sendTo(n, "checkout", event, events)
}

// sendTo returns the decisions. It waits until every entity has a single event. In a batch, that would take a round
// trip between shards for each one.
func (c *cluster) sendTo(n *fleet.Node, app, event string, events []string) (decisions []any) {
	c.t.Helper()
	for batch := range slices.Chunk(events, 50) {
		response := c.retry(n, appService+"SendEvents",
			object{"app": app, "event": event, "events": batch, "waitAll": len(events) == 1, "batchId": batch[0]})
		must(c.t, expect(response["conflicts"] == nil, "conflicts in %v: %v", batch, response["conflicts"]))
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

// finishTraining returns a preview whose scores no due training can change. The API hides a trainer's reminders, but
// adding a model trains all models of the label at once, which leaves those reminders without new examples.
func (a *checkout) finishTraining(n *fleet.Node) (preview object) {
	a.t.Helper()
	a.addedModel = "added: {learn: fraud}"
	a.apply(n)
	testkit.SucceedsSoon(a.t, func() error {
		preview = a.preview(n)
		return expect(scoreOf(preview, "added") > 0, "the added model is not trained: %v", preview)
	})
	return preview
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

// write adds lists, decisions of both models, a resolved review, and labels that wait for their payments.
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
	a.markReview(n, "imported-1", "STATE_GENUINE")
	a.send(n, "chargeback", jsonText(object{"payment": "early", "at": checkoutTime(historyPayments + 3)}))
}

func (c *cluster) reviewOf(n *fleet.Node, app, id string) (found object) {
	c.t.Helper()
	testkit.SucceedsSoon(c.t, func() error {
		cases, _ := c.retry(n, reviewService+"ListCases", object{"source": "app/" + app, "key": id})["cases"].([]any)
		if len(cases) != 1 {
			return fmt.Errorf("reviews of %s: %v", id, cases)
		}
		found = cases[0].(object)
		return nil
	})
	return found
}

func (a *checkout) markReview(n *fleet.Node, id, state string) {
	a.t.Helper()
	a.retry(n, reviewService+"MarkCase", object{"name": a.reviewOf(n, "checkout", id)["name"], "state": state})
	a.awaitLabel(n, id, state == "STATE_FRAUD")
}

func (a *checkout) awaitLabel(n *fleet.Node, id string, want bool) {
	a.t.Helper()
	testkit.SucceedsSoon(a.t, func() error {
		labels, _ := a.retry(n, appService+"ExplainDecision", object{"app": "checkout", "id": id})["labels"].([]any)
		return expect(len(labels) == 1 && (labels[0].(object)["value"] == true) == want,
			"labels of %s: %v, want %v", id, labels, want)
	})
}

// rows returns the result of a statement as the old release prints it, with an object for each row.
func (a *checkout) rows(n *fleet.Node, statement string) []any {
	a.t.Helper()
	return a.rowsBy(a.old, n, statement)
}

func (c *cluster) rowsBy(client *release, n *fleet.Node, statement string) (rows []any) {
	c.t.Helper()
	var out string
	testkit.SucceedsSoon(c.t, func() (err error) {
		out, err = output("", client.binary, "sql", "-o=json", statement, "--target", n.API)
		return err
	})
	for line := range strings.Lines(out) {
		row := object{}
		must(c.t, json.Unmarshal([]byte(line), &row))
		rows = append(rows, row)
	}
	must(c.t, expect(len(rows) > 0, "%s: no rows", statement))
	return rows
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
		all["review "+id] = a.retry(n, reviewService+"GetCase", object{"name": a.reviewOf(n, "checkout", id)["name"]})
	}
	for _, table := range []string{"payment", "payment_decisions", "payment_features"} {
		all[table] = a.rows(n, "SELECT * FROM checkout_"+table+" WHERE shop != 'live' ORDER BY id")
	}
	// An unlabelled decline matured as false before edition 2. resume checks that it no longer does.
	for _, row := range all["payment_features"].([]any) {
		if id := row.(object)["id"].(string); strings.HasPrefix(id, "learnt") || strings.HasPrefix(id, "block_list") {
			delete(row.(object), "fraud")
		}
	}
	return all
}

// expectAnswers compares what read and the retries of all payments return. Responses may have gained members.
func (a *checkout) expectAnswers(n *fleet.Node, want object) {
	a.t.Helper()
	for request, got := range a.read(n) {
		must(a.t, includesEach(request, got, want[request]))
	}
	must(a.t, includesEach("retries", a.send(n, "payment", a.payments...), a.decisions))
}

// includesEach is [includes] with an error that shows only the first differing element of a list.
func includesEach(what string, got, want any) error {
	gotList, _ := got.([]any)
	wantList, _ := want.([]any)
	for i := range min(len(gotList), len(wantList)) {
		if !includes(gotList[i], wantList[i]) {
			return fmt.Errorf("%s[%d]:\n got %v\nwant %v", what, i, gotList[i], wantList[i])
		}
	}
	return expect(includes(got, want), "%s:\n got %.2000s\nwant %.2000s", what, jsonText(got), jsonText(want))
}

// resume continues after the upgrade what the old release began: models, lists, labels and reviews.
func (a *checkout) resume(n *fleet.Node) {
	a.t.Helper()
	a.retry(n, appService+"ChangeLists", // migrates the entries of the old release
		object{"app": "checkout", "name": "card", "keys": []string{"nobody"}, "action": "LIST_ACTION_UNLIST"})
	a.decideAll(n, "-3", historyPayments+2)
	frauds := a.feature(n, "shop", "s1", "frauds")

	a.send(n, "payment", payment("early", historyPayments+2, "c4", "s1", 1200, "NO"))
	a.awaitLabel(n, "early", true)
	for _, id := range []string{"h1", "learnt-1", "learnt-3"} { // approved and declined before, and declined since
		a.send(n, "chargeback", jsonText(object{"payment": id, "at": checkoutTime(historyPayments + 3)}))
		a.awaitLabel(n, id, true)
	}
	a.markReview(n, "imported-2", "STATE_FRAUD")
	a.send(n, "fraud_label", jsonText(object{"id": "h16", "value": false}))
	a.awaitLabel(n, "h16", false)
	a.awaitFeature(n, "shop", "s1", "frauds", frauds+5-1)
	testkit.SucceedsSoon(a.t, func() error {
		review := a.reviewOf(n, "checkout", "learnt-1")
		return expect(review["state"] == "STATE_FRAUD", "the chargeback has not resolved the review: %v", review)
	})
	if a.running[n].atLeast("0.5.0") {
		a.awaitTotals(n)
	}
	if !a.running[n].atLeast("0.4.0") { // rolled back to a release without stops
		return
	}

	// A decline of the old release has no mark, but is no evidence either.
	got := jsonText(a.rows(n, `SELECT stopped, fraud FROM checkout_payment_features
		WHERE id IN ('allow_list-1', 'block_list-1') ORDER BY id`))
	must(a.t, expect(got == `[{"fraud":0,"stopped":false},{"fraud":null,"stopped":true}]`, "mature rows: %s", got))
}

// awaitTotals compares the index of the review queue with the stored cases, most of which the old release opened.
func (a *checkout) awaitTotals(n *fleet.Node) {
	a.t.Helper()
	testkit.SucceedsSoon(a.t, func() error {
		request := object{"source": "app/checkout", "key": "s1"}
		cases, _ := a.retry(n, reviewService+"ListCases", request)["cases"].([]any)
		request["totals"] = true
		totals := a.retry(n, reviewService+"ListCases", request)["totals"]
		return expect(len(cases) > 0 && strings.Contains(jsonText(totals), fmt.Sprintf(`"cases":%d,`, len(cases))),
			"%d cases have the totals %v", len(cases), totals)
	})
}

// feature returns the current value of an integer feature.
func (a *checkout) feature(n *fleet.Node, entity, key, name string) (value int) {
	a.t.Helper()
	request := object{"app": "checkout", "entity": entity, "keys": []string{key}, "features": []string{name}}
	row := a.retry(n, appService+"GetFeatures", request)["rows"].([]any)[0].(object)
	_, err := fmt.Sscan(fmt.Sprint(row["values"].([]any)[0].(object)["intValue"]), &value)
	must(a.t, expect(err == nil && row["incomplete"] == nil, "%v: %v", request, row))
	return value
}

func (a *checkout) awaitFeature(n *fleet.Node, entity, key, name string, want int) {
	a.t.Helper()
	testkit.SucceedsSoon(a.t, func() error {
		got := a.feature(n, entity, key, name)
		return expect(got == want, "%s.%s of %s is %d, want %d", entity, name, key, got, want)
	})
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
	a.awaitFeature(n, "shop", "s1", fmt.Sprint("revenue", a.added-1), want)
}
