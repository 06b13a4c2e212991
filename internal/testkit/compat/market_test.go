//go:build compat

package compat

import (
	"crypto/rand"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/granary-dev/granary/cmd/granary/fleet"
	"github.com/granary-dev/granary/internal/testkit"
)

func TestEdition2Directory(t *testing.T) {
	eachDirectory(t, func(t *testing.T, old *release) {
		if old.edition < 2 {
			t.Skip("the release lacks edition 2")
		}
		c, backups := startCluster(t, old, standalone), "file://"+t.TempDir()
		n := c.nodes[0]

		// The first two rounds are below the floor, and the third stays in the log.
		m := newMarket(c, n)
		m.round(n)
		c.compact(n)
		m.round(n)
		backedUp := m.clone()
		run(t, "", old.binary, "backup", "create", backups, "--target", n.API)
		c.stop(n, syscall.SIGKILL)
		c.verifyEveryTurn(n, len(m.decisions))

		c.start(n, current)
		c.awaitHealthy()
		m.check(n)
		m.round(n)
		c.split(n)
		m.round(n)
		c.compact(n)
		c.replace(n, current) // empties the caches
		m.check(n)
		m.finish(n)
		c.compact(n)
		c.stop(n, syscall.SIGTERM)
		c.verifyEveryTurn(n, len(m.decisions))

		n = c.restore(backups)
		backedUp.check(n)
		backedUp.finish(n)
		c.stop(n, syscall.SIGTERM)
		c.verifyEveryTurn(n, len(backedUp.decisions))
	})
}

// market uses the app of testdata/market.yaml in rounds, and knows what it must answer.
type market struct {
	*cluster
	declined  int   // by declineUntilIndexed
	decisions []any // by transfer
	frauds    map[int]bool
	rankings  []object // by round; all but the last have a click
}

const (
	roundTransfers = 20 // seven rounds leave the last six without a chargeback
	// reviewedTransfer is the one in each round that has a listed domain.
	reviewedTransfer = roundTransfers - 1
)

func transferID(i int) string { return fmt.Sprint("t", i) }

// payerOf is a new account for an even transfer, and an older one for an odd transfer.
func payerOf(i int) string {
	if i%2 == 1 {
		i /= 2
	}
	return fmt.Sprint("a", i/2)
}

func payeeOf(i int) string { return fmt.Sprint("a", i%3) }

// centsOf makes the app decline the even transfers.
func centsOf(i int) int { return 1000 + i }

func transfer(i int, payer string) string {
	domain := "unlisted.example"
	if i%roundTransfers == reviewedTransfer {
		domain = "RISKY.example"
	}
	return jsonText(object{"id": transferID(i), "at": checkoutTime(i), "sender": payer, "receiver": payeeOf(i),
		"cents": centsOf(i), "domain": domain})
}

func transfers(first, count int) (events []string) {
	for i := first; i < first+count; i++ {
		events = append(events, transfer(i, payerOf(i)))
	}
	return events
}

// newMarket applies the app and runs its first round.
func newMarket(c *cluster, n *fleet.Node) *market {
	m := &market{cluster: c, frauds: map[int]bool{}}
	m.apply(n)
	rows := []object{{"key": "risky.example", "json": `{"risk":9}`}}
	m.call(n, "ReplaceList", object{"list": "domains", "rows": rows})
	for _, view := range [][2]string{{"ada", "tent"}, {"ada", "stove"}, {"bob", "tent"}} {
		m.send(n, "view", jsonText(object{"visitor": view[0], "item": view[1]}))
	}
	m.declineUntilIndexed(n)
	m.round(n)
	indexed := func(i int) bool { return m.hasIndexed(n, payerOf(i)) }
	must(c.t, expect(slices.ContainsFunc([]int{4, 6, 14, 16}, indexed), "the first round has no indexed id"))
	return m
}

func (m *market) clone() *market {
	return &market{m.cluster, m.declined, slices.Clone(m.decisions), maps.Clone(m.frauds), slices.Clone(m.rankings)}
}

func (m *market) call(n *fleet.Node, method string, request object) object {
	m.t.Helper()
	request["app"] = "market"
	return m.retry(n, appService+method, request)
}

func (m *market) send(n *fleet.Node, event string, events ...string) []any {
	m.t.Helper()
	return m.sendTo(n, "market", event, events)
}

func (m *market) apply(n *fleet.Node) {
	m.t.Helper()
	source, err := os.ReadFile("testdata/market.yaml")
	must(m.t, err)
	m.retry(n, appService+"ApplyApp", object{"source": string(source)})
}

// hasIndexed reports whether an account has a decision whose id got only the position of its record.
func (m *market) hasIndexed(n *fleet.Node, account string) bool {
	m.t.Helper()
	request := object{"grain": "granary.entity/market/account/" + account, "format": "STATE_FORMAT_JSON"}
	return strings.Contains(jsonText(m.retry(n, "GrainService/History", request)), `"indexed":true`)
}

// declineUntilIndexed makes the app index all further declines. A new trainer samples every approval, but no decline
// that is older than one it knows.
func (m *market) declineUntilIndexed(n *fleet.Node) {
	m.t.Helper()
	for i := range 2 * shards {
		account := fmt.Sprint("declined", i)
		testkit.SucceedsSoon(m.t, func() error {
			m.declined++
			m.send(n, "transfer", jsonText(object{"id": fmt.Sprint("d", m.declined), "at": checkoutTime(200),
				"sender": account, "receiver": account, "cents": 2}))
			return expect(m.hasIndexed(n, account), "no decline of %s is indexed", account)
		})
	}
}

// round uses each feature of the app, on new keys and on those of earlier rounds, and checks all answers.
func (m *market) round(n *fleet.Node) {
	m.t.Helper()
	round := len(m.rankings)
	m.apply(n)
	row := object{"key": fmt.Sprint(round, ".example"), "json": `{"risk":1}`}
	m.call(n, "EditList", object{"list": "domains", "add": []object{row}})
	m.decide(n)
	m.chargeBack(n, round)
	if round > 0 {
		m.send(n, "click", jsonText(object{"list": m.rankings[round-1]["id"], "item": "stove"}))
		m.resolveReview(n, (round-1)*roundTransfers+reviewedTransfer)
	}
	m.rank(n)
	m.check(n)
}

func (m *market) decide(n *fleet.Node) {
	m.t.Helper()
	decisions := m.send(n, "transfer", transfers(len(m.decisions), roundTransfers)...)
	for i, d := range decisions {
		decision := d.(object)
		right := (decision["rule"] == "listed") == (i == reviewedTransfer)
		must(m.t, expect(right || decision["unavailable"] != nil, "decision %d of the round: %v", i, decision))
	}
	m.decisions = append(m.decisions, decisions...)
}

// chargeBack labels the nth decline and the nth approval of every round. Those of the next round get their labels
// before their events.
func (m *market) chargeBack(n *fleet.Node, nth int) {
	m.t.Helper()
	var events []string
	for first := 0; first <= len(m.decisions); first += roundTransfers {
		for _, i := range []int{first + 2*nth, first + 2*nth + 1} {
			m.frauds[i] = true
			events = append(events, jsonText(object{"transfer": transferID(i), "at": checkoutTime(i)}))
		}
	}
	m.send(n, "chargeback", events...)
}

func (m *market) resolveReview(n *fleet.Node, i int) {
	m.t.Helper()
	if m.decisions[i].(object)["rule"] != "listed" { // it was degraded
		return
	}
	name := m.reviewOf(n, "market", transferID(i))["name"]
	m.retry(n, reviewService+"MarkCase", object{"name": name, "state": "STATE_FRAUD", "note": "confirmed"})
	m.frauds[i] = true
}

func rankRequest(id any) object {
	return object{"event": "home", "json": jsonText(object{"id": id, "visitor": "bob"}), "fresh": true}
}

// rank asks until a list has the item that goes with the visitor's, because a degraded one may lack it.
func (m *market) rank(n *fleet.Node) {
	m.t.Helper()
	var ranking object
	testkit.SucceedsSoon(m.t, func() error {
		ranking = m.call(n, "Rank", rankRequest(rand.Text()))["ranking"].(object)
		return includesEach("ranked items", ranking["items"], []any{object{"key": "stove"}})
	})
	m.rankings = append(m.rankings, ranking)
}

func (m *market) await(n *fleet.Node, method string, request, want object) {
	m.t.Helper()
	request["app"] = "market"
	m.awaitResponse(n, appService+method, request, want)
}

func (m *market) check(n *fleet.Node) {
	m.t.Helper()
	must(m.t, includesEach("retries", m.send(n, "transfer", transfers(0, len(m.decisions))...), m.decisions))
	m.checkDecisions(n)
	m.checkAccounts(n)
	m.checkRankings(n)
	m.await(n, "GetListRows", object{"list": "domains", "find": "risky.example"},
		object{"size": float64(1 + len(m.rankings)), "rows": []any{object{"json": `{"risk":9}`}}})
}

func explainRequest(i int) object {
	return object{"app": "market", "event": "transfer", "id": transferID(i)}
}

// checkDecisions explains every transfer, and checks that the app has counted each decision and label once.
func (m *market) checkDecisions(n *fleet.Node) {
	m.t.Helper()
	frauds := 0
	for i, decision := range m.decisions {
		want := object{"decision": decision, "json": transfer(i, payerOf(i)), "labels": nil, "repeats": nil}
		if m.frauds[i] {
			want["labels"] = []any{object{"value": true}}
			frauds++
		}
		m.await(n, "ExplainDecision", explainRequest(i), want)
	}
	total := object{"count": fmt.Sprint(m.declined + len(m.decisions)),
		"labels": []any{object{"positives": fmt.Sprint(frauds)}}}
	m.await(n, "GetAppStats", object{}, object{"decisions": []any{object{"total": total}}})
}

func intRow(values ...int) object {
	var row []any
	for _, value := range values {
		row = append(row, object{"intValue": fmt.Sprint(value)})
	}
	return object{"values": row, "incomplete": nil}
}

func (m *market) checkAccounts(n *fleet.Node) {
	m.t.Helper()
	sent, received, frauds := map[string]int{}, map[string]int{}, map[string]int{}
	for i := range m.decisions {
		sent[payerOf(i)]++
		received[payeeOf(i)] += centsOf(i)
		if m.frauds[i] {
			frauds[payerOf(i)]++
		}
	}
	keys := slices.Sorted(maps.Keys(sent))
	var windowed, lifetime []any
	for _, key := range keys {
		windowed = append(windowed, intRow(received[key]))
		lifetime = append(lifetime, intRow(sent[key], frauds[key]))
	}
	request := object{"entity": "account", "keys": keys, "features": []string{"sent", "frauds"}}
	m.await(n, "GetFeatures", request, object{"rows": lifetime})
	request["features"], request["at"] = []string{"received"}, checkoutTime(len(m.decisions))
	m.await(n, "GetFeatures", request, object{"rows": windowed})
}

func (m *market) checkRankings(n *fleet.Node) {
	m.t.Helper()
	for _, ranking := range m.rankings {
		retried := m.call(n, "Rank", rankRequest(ranking["id"]))
		must(m.t, includesEach("retry", retried, object{"ranking": ranking, "duplicate": true}))
		m.await(n, "ExplainDecision", object{"event": "home", "id": ranking["id"]}, object{"ranking": ranking})
	}
	m.await(n, "GetFeatures", object{"entity": "item", "keys": []string{"stove"}, "features": []string{"clicks"}},
		object{"rows": []any{intRow(len(m.rankings) - 1)}})
}

// finish runs a last round. It then reuses one unlabelled id of the old release, and deletes the owner of another.
func (m *market) finish(n *fleet.Node) {
	m.t.Helper()
	const reused, deleted = 14, 16
	m.round(n)
	m.send(n, "transfer", transfer(reused, "another"))
	m.await(n, "ExplainDecision", explainRequest(reused), object{"decision": m.decisions[reused], "repeats": 1.0})

	m.call(n, "DeleteEntity", object{"entity": "account", "key": payerOf(deleted)})
	testkit.SucceedsSoon(m.t, func() error {
		got, err := call(n, appService+"ExplainDecision", explainRequest(deleted))
		return expect(strings.Contains(fmt.Sprint(err), "404 Not Found"), "a deleted decision: %v, %v", got, err)
	})
}
