//go:build compat

package compat

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/granary-dev/granary/cli/fleet"
)

const actorService = "granary.app.v1.ActorService/"

// bank is the endpoint that the actors of a [till] call.
type bank struct {
	url     string
	config  string   // the line of a node's configuration that allows it
	charged sync.Map // the description of each request, by idempotency key
}

func startBank(t *testing.T) *bank {
	b := &bank{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id := r.Header.Get("Idempotency-Key")
		b.charged.Store(id, fmt.Sprintf("%s %s, version %s, user %s",
			r.Method, r.URL, r.Header.Get("Bank-Version"), r.PostFormValue("user")))
		w.Header().Set("Charge", id)
	}))
	t.Cleanup(server.Close)
	secrets, connectors := t.TempDir(), filepath.Join(t.TempDir(), "connectors.yaml")
	must(t, os.WriteFile(filepath.Join(secrets, "default"), []byte("whsec_c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0"), 0o600))
	allowed := fmt.Appendf(nil, "webhooks: {allow: [%q], secrets_dir: %q}", server.URL, secrets)
	must(t, os.WriteFile(connectors, allowed, 0o600))
	b.url, b.config = server.URL, fmt.Sprintf("connectors_file: %q", connectors)
	return b
}

// till uses the timers, schedules and scripted actors of testdata/till.yaml. Each round of its client has a sale, and
// a deposit that one actor forwards to another.
type till struct {
	*cluster
	bank     *bank
	client   client
	balances []any // the result of each deposit
}

const tillUsers = 2 * shards

func tillUser(round int) string { return fmt.Sprint("u", round%tillUsers) }

func newTill(c *cluster, b *bank) *till {
	c.retry(c.nodes[0], appService+"ApplyApp", object{
		"source":  strings.Replace(testdata(c.t, "till.yaml"), "http://bank.example", b.url, 1),
		"scripts": object{"till.star": testdata(c.t, "till.star")},
	})
	a := &till{cluster: c, bank: b}
	a.client.start(c.t, a.round)
	return a
}

func (a *till) round(i int) {
	id := fmt.Sprint(i)
	a.callAny(appService+"SendEvents",
		object{"app": "till", "event": "sale", "events": []string{jsonText(object{"id": id, "user": tillUser(i)})}})
	response := a.callAny(actorService+"CallActor", object{"app": "till", "actor": "clerk", "key": tillUser(i + 1),
		"method": "forward", "json": jsonText(object{"to": tillUser(i)}), "requestId": id})
	a.balances = append(a.balances, response["json"])
}

// finish stops the client, and checks that each effect of each round took place once.
func (a *till) finish(n *fleet.Node) {
	a.t.Helper()
	rounds, sales := a.client.stop(), map[string]int{}
	for i, balance := range a.balances {
		sales[tillUser(i)]++
		must(a.t, includesEach(fmt.Sprint("deposit ", i), balance, fmt.Sprint(sales[tillUser(i)])))
	}
	for user, count := range sales {
		state := object{"balance": count, "filed": count, "receipts": count, "swept": count, "unswept": 0}
		a.awaitResponse(n, actorService+"GetActor", object{"app": "till", "actor": "clerk", "key": user},
			object{"json": jsonText(state)})
		for _, feature := range []string{"sales", "receipts", "surveys"} {
			a.awaitFeature(n, "till", "user", user, feature, count)
		}
	}
	for i := range rounds {
		got, _ := a.bank.charged.Load(fmt.Sprint(i))
		want := fmt.Sprintf("PUT /charges/%d?capture=now, version 2, user %s", i, tillUser(i))
		must(a.t, expect(got == want, "for sale %d, the bank has received %v, want %s", i, got, want))
	}
	a.t.Logf("%d sales and deposits are intact", rounds)
}
