package sql

import (
	"testing"

	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/grains/app"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

func TestLateMatch(t *testing.T) {
	const state, event = sqlv1.TableType_TABLE_TYPE_STATE, sqlv1.TableType_TABLE_TYPE_EVENT
	c := &Catalog{byName: map[string]*Table{}}
	for _, table := range []*Table{
		{Name: "rides", Type: sqlv1.TableType_TABLE_TYPE_TOPIC}, {Name: "fares", Type: sqlv1.TableType_TABLE_TYPE_TOPIC},
		{Name: "nodes", Type: sqlv1.TableType_TABLE_TYPE_SYSTEM},
		{Name: "account", Type: state, Scan: scan.Request{Name: "account"}, streams: []string{"alerts"}},
		{Name: "charged", Type: event, Scan: scan.Request{Name: "account"}},
		{Name: "alerts", Type: sqlv1.TableType_TABLE_TYPE_STREAM, Scan: scan.Request{Name: "alerts"}},
		{Name: "orders", Type: event, App: "shop"}, {Name: "payments", Type: event, App: "shop"},
		{Name: "users", Type: state, App: "shop", Scan: scan.Request{Name: app.EntityKind}},
		{Name: "carts", Type: state, App: "shop", Scan: scan.Request{Name: app.ActorKind}},
	} {
		c.byName[table.Name] = table
	}
	for _, test := range []struct{ source, statement, want string }{
		{"rides", `SELECT * FROM rides r JOIN fares f ON f.key = r.key`, "fares"},
		{"rides", `SELECT * FROM "Fares", main.rides`, "fares"},
		{"rides", `SELECT * FROM rides LEFT JOIN fares USING (key)`, "fares"},
		{"rides", `SELECT * FROM (rides JOIN (SELECT * FROM fares))`, "fares"},
		{"rides", `SELECT * FROM rides WHERE key IN (SELECT key FROM fares)`, "fares"},
		{"rides", `SELECT * FROM fares WHERE key IN (SELECT key FROM rides)`, "fares"},
		{"rides", `SELECT * FROM rides r WHERE (a OR NOT EXISTS (SELECT 1 FROM fares WHERE key = r.key))`, "fares"},
		{"rides", `SELECT CASE WHEN a THEN (SELECT data FROM fares WHERE key = r.key) END FROM rides r`, "fares"},
		{"rides", `WITH r AS (SELECT * FROM rides), f AS (SELECT key FROM fares) SELECT * FROM r WHERE key IN f`, "fares"},
		{"rides", `SELECT * FROM rides JOIN account USING (key)`, "account"},
		{"rides", `SELECT * FROM rides r WHERE EXISTS (SELECT 1 FROM account WHERE key = r.key)`, "account"},
		{"orders", `SELECT * FROM orders JOIN users JOIN payments`, "payments"},
		{"orders", `SELECT * FROM orders JOIN carts`, "carts"},

		{"rides", `SELECT fares FROM rides, json_each(rides.data), nodes`, ""},
		{"rides", `WITH fares(key) AS (VALUES ('a')) SELECT * FROM rides JOIN fares USING (key)`, ""},
		{"rides", `SELECT * FROM (SELECT key FROM rides UNION ALL SELECT key FROM fares)`, ""},
		{"rides", `SELECT * FROM rides WHERE data > (SELECT avg(data) FROM fares)`, ""},
		{"rides", `SELECT * FROM rides LEFT OUTER JOIN account USING (key)`, ""},
		{"rides", `SELECT (SELECT a FROM account WHERE key = r.key) FROM rides r`, ""},
		{"rides", `SELECT * FROM rides WHERE key NOT IN (SELECT key FROM account)`, ""},
		{"charged", `SELECT * FROM charged JOIN account USING (key)`, ""},
		{"alerts", `SELECT * FROM alerts JOIN account USING (key)`, ""},
		{"orders", `SELECT * FROM orders JOIN users ON users.key = orders.user`, ""},
	} {
		if got := c.LateMatch(test.statement, c.Table(test.source)); got != c.Table(test.want) {
			t.Errorf("%s: got %v, want %q", test.statement, got, test.want)
		}
	}
}
