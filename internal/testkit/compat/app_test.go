//go:build compat

package compat

import (
	"fmt"
	"strings"

	"github.com/granary-dev/granary/cmd/granary/fleet"
	"github.com/granary-dev/granary/internal/testkit"
)

const appService = "granary.app.v1.AppService/"

var appFile = object{"source": `
app: shop
events: {order: {fields: {id: string, user: string}, id: id}}
entities: {user: {key: user, ttl: 90d, features: {orders: {count: order}}}}`}

// upgradePending is the message of UPGRADE_PENDING.
const upgradePending = "finish the upgrade first"

// expectNoApps checks an upgraded node of a cluster that still has an older one.
func (c *cluster) expectNoApps(n *fleet.Node) {
	c.t.Helper()
	testkit.SucceedsSoon(c.t, func() error {
		_, err := call(n, appService+"ApplyApp", appFile)
		return expect(err != nil && strings.Contains(err.Error(), upgradePending), "ApplyApp: %v", err)
	})
	c.retry(n, appService+"ListApps", object{})
	c.retry(n, "RetentionService/ListPolicies", object{})
}

func (c *cluster) expectApps(n *fleet.Node) {
	c.t.Helper()
	c.retry(n, appService+"ApplyApp", appFile)
	c.retry(n, appService+"SendEvents",
		object{"app": "shop", "event": "order", "events": []string{`{"id":"1","user":"ada"}`}, "waitAll": true})
	read := object{"app": "shop", "entity": "user", "keys": []string{"ada"}}
	got := fmt.Sprint(c.retry(n, appService+"GetFeatures", read))
	must(c.t, expect(strings.Contains(got, "intValue:1"), "got %s, want one order", got))
}

// newKeys has, for each key that 0.3.0 lacks, what a file needs to use it.
var newKeys = map[string]struct{ top, field, decide string }{
	"edition":  {top: "edition: 2"},
	"from":     {field: ", from: buyer.name"},
	"required": {field: ", required: true"},
	"stops":    {decide: ", stops: [decline, review]"},
	"holdout":  {decide: ", holdout: 0.1"},
}

// fileWith returns an app that is named after one of newKeys.
func fileWith(key string) object {
	k := newKeys[key]
	return object{"source": fmt.Sprintf(`
app: %s
%s
events: {order: {fields: {id: string, cents: int, user: {type: string%s}}, id: id}}
entities: {user: {key: user, features: {orders: {count: order}}}}
labels: {fraud: {of: order}}
models: {own: {learn: fraud}}
decide:
  order: {rules: [{name: risky, when: own > 0.5, then: decline}, {name: large, when: cents > 99, then: review}]%s}`,
		key, k.top, k.field, k.decide)}
}

// millisecondPayment has its time in a form that 0.3.0 refuses.
var millisecondPayment = object{"app": "checkout", "event": "payment",
	"events": []string{`{"id":"milliseconds","at":1577923200123,"card":"milliseconds"}`}}

// expectNoNewForms checks that a mixed cluster refuses what its old node would read differently.
func (c *cluster) expectNoNewForms(upgraded, old *fleet.Node) {
	c.t.Helper()
	expectRefusal := func(n *fleet.Node, method string, request object, want string) {
		testkit.SucceedsSoon(c.t, func() error {
			_, err := call(n, appService+method, request)
			must(c.t, expect(err != nil, "%s has accepted %v", n.Name, request))
			return expect(strings.Contains(err.Error(), want), "%v: got %v, want %q", request, err, want)
		})
	}
	for key := range newKeys {
		expectRefusal(upgraded, "ApplyApp", fileWith(key), upgradePending)
	}
	expectRefusal(upgraded, "SendEvents", millisecondPayment, "once every node is upgraded")
	expectRefusal(old, "SendEvents", millisecondPayment, "want a time")
}

// expectNewForms checks that an upgraded cluster accepts what [cluster.expectNoNewForms] has sent.
func (c *cluster) expectNewForms(n *fleet.Node) {
	c.t.Helper()
	for key := range newKeys {
		c.retry(n, appService+"ApplyApp", fileWith(key))
		order := `{"id":"1","cents":100,"user":"ada","buyer":{"name":"ada"}}`
		got := c.retry(n, appService+"SendEvents", object{"app": key, "event": "order", "events": []string{order}})
		decision := got["decisions"].([]any)[0].(object)
		must(c.t, expect(decision["rule"] == "large" && (decision["stopped"] == true) == (key == "stops"),
			"decision of the app %s: %v", key, decision))
	}
	c.retry(n, appService+"SendEvents", millisecondPayment)
	explained := c.retry(n, appService+"ExplainDecision", object{"app": "checkout", "id": "milliseconds"})
	must(c.t, expect(explained["time"] == "2020-01-02T00:00:00.123Z", "explanation: %v", explained))
}
