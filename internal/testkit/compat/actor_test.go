//go:build compat

package compat

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/cmd/granary/fleet"
	"github.com/granary-dev/granary/internal/kinds/app"
	"github.com/granary-dev/granary/internal/testkit"
)

const actorService = "granary.app.v1.ActorService/"

var walletFile = object{
	"source": "app: bank\nedition: 2\nactors: {wallet: {file: wallet.star, state: {balance: 0}}}",
	"scripts": object{"wallet.star": `
def deposit(ctx, cents):
    ctx.state["balance"] += cents
    ctx.publish(cents)
    return ctx.state["balance"]

def forward(ctx, to, cents):
    ctx.call("wallet/" + to, "deposit", {"cents": cents}, then = "_done", keep = {"caller": ctx.defer()})

def _done(ctx, result, error, caller):
    ctx.answer(caller, result)
`}}

const clerkScript = `
def on_sale(ctx, event, decision):
    ctx.http("bank", event["id"], {}, then = "_charged", keep = {"id": event["id"]})

def _charged(ctx, result, error, id):
    ctx.send("receipt", {"id": id, "user": ctx.key})

def on_receipt(ctx, event, decision):
    ctx.state["receipts"] += 1
`

// clerks is an app with events and endpoints, and the bank that it calls.
type clerks struct {
	// config is a line for each node's configuration, which release 0.7.0 accepts too.
	config string
	url    string
	file   object
}

const tillApp = `app: till
edition: 2
events:
  sale: {fields: {id: string, user: string}, id: id}
  receipt: {fields: {id: string, user: string}, id: id}
entities: {user: {key: user, features: {sales: {count: sale}, receipts: {count: receipt}}}}
`

func newClerks(t *testing.T) clerks {
	bank := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(bank.Close)
	secrets, connectors := t.TempDir(), filepath.Join(t.TempDir(), "connectors.yaml")
	must(t, os.WriteFile(filepath.Join(secrets, "default"), []byte("whsec_c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0"), 0o600))
	allowed := fmt.Appendf(nil, "webhooks: {allow: [%q], secrets_dir: %q}", bank.URL, secrets)
	must(t, os.WriteFile(connectors, allowed, 0o600))
	return clerks{fmt.Sprintf("connectors_file: %q", connectors), strconv.Quote(bank.URL), object{
		"scripts": object{"clerk.star": clerkScript},
		"source": tillApp +
			"actors: {clerk: {file: clerk.star, state: {receipts: 0}, events: {sale: user, receipt: user}}}\n" +
			fmt.Sprintf("endpoints: {bank: {url: %q}}", bank.URL)}}
}

func (c *cluster) sell(n *fleet.Node, id string) {
	c.t.Helper()
	c.retry(n, appService+"SendEvents", object{"app": "till", "event": "sale",
		"events": []string{fmt.Sprintf(`{"id":%q,"user":"ada"}`, id)}})
}

// expectClerks adds actors to an app whose owner has records of the old release.
func (c *cluster) expectClerks(k clerks) {
	c.t.Helper()
	c.retry(c.nodes[0], appService+"ApplyApp", k.file)
	time.Sleep(app.Fence) // from then on, no turn uses the earlier version
	for i, n := range c.nodes {
		c.sell(n, "after "+n.Name)
		c.awaitResponse(n, actorService+"GetActor", object{"app": "till", "actor": "clerk", "key": "ada"},
			object{"json": fmt.Sprintf(`{"receipts":%d}`, i+1)})
	}
}

// TestActorsWaitForTheUpgrade also checks that the work for existing apps does not depend on the kinds of actors.
func TestActorsWaitForTheUpgrade(t *testing.T) {
	eachUpgrade(t, func(t *testing.T, old *release) {
		if old.version != "0.7.0" {
			t.Skip("only this release lacks actors and can hold an upgrade to them")
		}
		old.skipUnlessMixes(t)
		k := newClerks(t)
		c := startCluster(t, old, 3, "archive: {retention_interval: 1s}\n"+k.config)
		first := c.nodes[0]
		c.expectApps(first)
		run(t, "", old.binary, "upgrade", "hold", "--target", first.API)
		c.replace(first, current)
		c.replace(c.nodes[1], current)
		c.expectNoActors(first, k)
		c.expectAppLifecycle(first)

		c.replace(c.nodes[2], current)
		c.expectNoActors(c.nodes[2], k)
		c.retry(first, appService+"ApplyApp", object{"source": tillApp})
		c.sell(first, "held")
		for _, n := range c.nodes {
			c.replace(n, old)
		}
		c.expectApps(first)
		c.sell(first, "rolled back")
		c.awaitConsistencyChecks()

		for _, n := range c.nodes {
			c.replace(n, current)
		}
		run(t, "", current.binary, "upgrade", "finalize", "--target", first.API)
		c.retry(first, appService+"ApplyApp", walletFile)
		for i, n := range c.nodes {
			c.awaitResponse(n, actorService+"CallActor", object{"app": "bank", "actor": "wallet", "key": n.Name,
				"method": "forward", "json": `{"to":"ada","cents":5}`, "requestId": "1"}, object{"json": fmt.Sprint(5 * (i + 1))})
		}
		c.expectClerks(k)
		c.expectApps(first)
		c.stopAndVerify()
	})
}

func TestEventsAndEndpointsFollowARollingUpgrade(t *testing.T) {
	eachUpgrade(t, func(t *testing.T, old *release) {
		if old.version != "0.7.0" {
			t.Skip("only this release lacks actors and can run beside them")
		}
		old.skipUnlessMixes(t)
		k := newClerks(t)
		c := startCluster(t, old, 3, k.config)
		first := c.nodes[0]
		c.expectApps(first)
		c.retry(first, appService+"ApplyApp", object{"source": tillApp})
		for _, n := range c.nodes[:2] {
			c.sell(n, n.Name)
			c.replace(n, current)
			c.expectNoActors(n, k)
		}
		c.replace(c.nodes[2], current)
		c.expectClerks(k)
		c.stopAndVerify()
	})
}

// expectNoActors checks that nothing can write a record of an actor.
func (c *cluster) expectNoActors(n *fleet.Node, k clerks) {
	c.t.Helper()
	wallet := object{"app": "shop", "actor": "wallet", "key": "ada"}
	for _, refused := range []struct {
		method  string
		request object
		reason  string
	}{
		{appService + "ApplyApp", walletFile, "UPGRADE_PENDING"},
		{appService + "ApplyApp", k.file, "UPGRADE_PENDING"},
		{appService + "ApplyApp", object{"source": tillApp + "endpoints: {bank: {url: " + k.url + "}}"}, "UPGRADE_PENDING"},
		{actorService + "CallActor", object{"app": "shop", "actor": "wallet", "key": "ada", "method": "deposit",
			"requestId": "1"}, "UNKNOWN_ACTOR"},
		{actorService + "GetActor", wallet, "UNKNOWN_ACTOR"},
		{actorService + "DeleteActor", wallet, "UPGRADE_PENDING"},
	} {
		testkit.SucceedsSoon(c.t, func() error {
			_, err := call(n, refused.method, refused.request)
			must(c.t, expect(err != nil, "%s has accepted %s", n.Name, refused.method))
			return expect(strings.Contains(err.Error(), refused.reason), "want %s: %v", refused.reason, err)
		})
	}
}

// expectAppLifecycle monitors, expires and deletes enough apps that each node is responsible for some.
func (c *cluster) expectAppLifecycle(n *fleet.Node) {
	c.t.Helper()
	var apps []string
	for i := range 2 * shards {
		name := fmt.Sprint("brief", i)
		apps = append(apps, name)
		c.retry(n, appService+"ApplyApp", object{"source": "app: " + name + `
events: {visit: {fields: {id: string, user: string, tab: string}, id: id}}
entities:
  user: {key: user, features: {visits: {count: visit}}}
  tab: {key: tab, ttl: 1s, features: {visits: {count: visit}}}`})
		c.retry(n, appService+"SendEvents", object{"app": name, "event": "visit", "waitAll": true,
			"events": []string{`{"id":"1","user":"ada","tab":"1"}`, `{"id":"2","user":"bob"}`}})
	}
	for _, name := range apps {
		c.awaitMonitored(name)
		c.awaitNoEntities(n, name+"/tab/")
	}
	run(c.t, "", current.binary, "retention", "set", "--app", apps[0], "--max-age", "1s", "--target", n.API)
	testkit.SucceedsSoon(c.t, func() error {
		c.compact(n)
		_, err := call(n, "GrainService/History", object{"grain": "granary.entity/" + apps[0] + "/user/ada", "fromSeq": 1})
		return expect(strings.Contains(fmt.Sprint(err), "HISTORY_EXPIRED"), "the history has not expired: %v", err)
	})
	run(c.t, "", current.binary, "app", "delete", apps[1], "user", "bob", "--yes", "--target", n.API)
	c.awaitNoEntities(n, apps[1]+"/user/bob")
	for _, name := range apps {
		c.retry(n, appService+"DeleteApp", object{"app": name})
	}
	testkit.SucceedsSoon(c.t, func() error {
		listed := c.retry(n, appService+"ListApps", object{})["apps"].([]any)
		return expect(len(listed) == 1, "the deletions have not ended: %v", listed)
	})
	c.awaitNoEntities(n, "brief")
}

func (c *cluster) awaitMonitored(app string) {
	c.t.Helper()
	testkit.Eventually(c.t, "the shares of faults of "+app, func() bool {
		return slices.ContainsFunc(c.nodes, func(n *fleet.Node) bool {
			metrics, _ := readBody(httpClient.Get("http://" + n.API + "/metrics"))
			return strings.Contains(string(metrics), `granary_app_fault_ratio{app="`+app+`"`)
		})
	})
}

func (c *cluster) awaitNoEntities(n *fleet.Node, prefix string) {
	c.t.Helper()
	c.awaitResponse(n, "GrainService/List", object{"kind": "granary.entity", "prefix": prefix}, object{"grains": nil})
}
