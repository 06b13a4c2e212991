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

// expectNoApps checks an upgraded node of a cluster that still has an older one.
func (c *cluster) expectNoApps(n *fleet.Node) {
	c.t.Helper()
	testkit.SucceedsSoon(c.t, func() error {
		_, err := call(n, appService+"ApplyApp", appFile)
		return expect(err != nil && strings.Contains(err.Error(), "finish the upgrade first"), "ApplyApp: %v", err)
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
